let postponed = 0;
// Replaces the content with a fresh copy, keeping open rows and the focus.
async function refresh() {
  const answer = await fetch(location.href, { signal: AbortSignal.timeout(8000) });
  if (!answer.ok) throw new Error(answer.statusText);
  const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
  document.title = fresh.title;
  // Leave time to copy a selected command.
  if (!getSelection().isCollapsed && postponed++ < 4) return;
  postponed = 0;
  for (const row of document.querySelectorAll("details[open]")) {
    fresh.getElementById(row.id)?.setAttribute("open", "");
  }
  const focused = document.activeElement.closest("details")?.id;
  document.querySelector("main").replaceChildren(...fresh.querySelector("main").childNodes);
  document.getElementById(focused)?.firstElementChild.focus({ preventScroll: true });
}
setInterval(async () => {
  document.getElementById("stale").hidden = await refresh().then(() => true, () => false);
}, 5000);
