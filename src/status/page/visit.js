const sleep = ms => new Promise(done => setTimeout(done, ms));
const messageOf = page => page?.getElementById("message")?.textContent ?? "renew does not answer.";
function tell(id, text) {
  const card = document.getElementById(id);
  card.textContent = text;
  card.hidden = !text;
}
// A button for the service of this page leaves the page where it is.
document.addEventListener("submit", async event => {
  const form = event.target;
  if (form.getAttribute("action") != location.pathname) return;
  event.preventDefault();
  form.closest("details").open = false;
  const body = new URLSearchParams(new FormData(form));
  const [answer, fresh] = await load(form.action, { method: "POST", body }).catch(() => []);
  tell("refusal", answer?.ok ? "" : messageOf(fresh));
  if (answer?.ok) return show(fresh);
  setTimeout(tell, 15000, "refusal", "");
  refresh();
});
async function followOrder() {
  for (;; await sleep(1000)) {
    if (!document.hidden && document.querySelector("#order.busy")) await refresh();
  }
}
// Brings the output of each container up to date. One that is scrolled up or selected keeps its text.
// Returns false if there was such a one.
function showOutput(list, fresh) {
  const ids = parent => [...parent.children].map(it => it.id).join();
  const isNew = ids(list) != ids(fresh);
  if (isNew) list.replaceChildren(...fresh.cloneNode(true).children);
  let isWhole = true;
  for (const [index, text] of list.querySelectorAll("pre").entries()) {
    const isRead = text.scrollHeight - text.scrollTop - text.clientHeight > 24
      || !getSelection().isCollapsed && text.contains(getSelection().anchorNode);
    if (isRead && !isNew) {
      isWhole = false;
      continue;
    }
    text.textContent = fresh.querySelectorAll("pre")[index].textContent;
    text.scrollTop = text.scrollHeight;
  }
  return isWhole;
}
async function followOutput(list) {
  for (let version = "";; await sleep(2000)) {
    if (document.hidden) continue;
    const [answer, page] = await load(`${list.dataset.source}?unless=${version}`).catch(() => []);
    tell("output-problem", answer?.ok ? "" : messageOf(page));
    const fresh = page?.getElementById("containers");
    if (fresh) version = showOutput(list, fresh) ? fresh.dataset.version : "";
  }
}
if (document.getElementById("containers")) {
  followOrder();
  followOutput(document.getElementById("containers"));
}
