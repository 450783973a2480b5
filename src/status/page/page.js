let postponed = 0;
// Replaces the content with that of a fresh page, keeping open rows and the focus.
function show(fresh) {
  document.title = fresh.title;
  // Leave time to copy a selected command.
  const main = document.querySelector("main"), selection = getSelection();
  if (!selection.isCollapsed && main.contains(selection.anchorNode) && postponed++ < 4) return;
  postponed = 0;
  // A press would be lost with its button.
  if (main.querySelector("a:active, summary:active, button:active")) return;
  for (const row of main.querySelectorAll("details")) {
    fresh.getElementById(row.id)?.toggleAttribute("open", row.open);
  }
  const place = it => [it.closest("[id]")?.id, it.tagName, it.getAttribute("href")].join();
  const focused = place(document.activeElement);
  main.replaceChildren(...fresh.querySelector("main").childNodes);
  const stops = [...main.querySelectorAll("a, summary, button")];
  stops.find(it => place(it) == focused)?.focus({ preventScroll: true });
}
async function load(address, options) {
  const answer = await fetch(address, { signal: AbortSignal.timeout(8000), ...options });
  // The session has ended, so the page gives way to the login.
  if (answer.headers.get("WWW-Authenticate") == "Cookie") location.reload();
  return [answer, new DOMParser().parseFromString(await answer.text(), "text/html")];
}
async function refresh() {
  const [answer, fresh] = await load(location.href).catch(() => []);
  document.getElementById("stale").hidden = Boolean(answer?.ok);
  if (answer?.ok) show(fresh);
}
setInterval(refresh, 5000);
