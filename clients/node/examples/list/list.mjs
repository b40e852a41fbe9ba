// A list that all its visitors share. Build it with `npx esbuild list.mjs --bundle --outfile=bundle.js`.
import { attach } from "rs2p/browser";

const element = (/** @type {string} */ id) =>
  /** @type {HTMLInputElement} */ (document.getElementById(id));
const report = (/** @type {unknown} */ state) => (element("state").textContent = `${state}`);

/** @param {string} form @param {() => Promise<void>} act */
function onSubmit(form, act) {
  element(form).onsubmit = (event) => {
    event.preventDefault();
    act().catch(report);
  };
}

/** @param {string} text @param {() => Promise<unknown>} remove */
function row(text, remove) {
  const [item, button] = [document.createElement("li"), document.createElement("button")];
  button.textContent = "Remove";
  button.onclick = () => remove().catch(report);
  item.append(text, " ", button);
  return item;
}

/** Keeps the rows in the order of their keys. Most belong at the end. @param {HTMLElement} item @param {string} key */
function insert(item, key) {
  item.dataset.key = key;
  let before = element("items").lastElementChild;
  while (before && `${before.getAttribute("data-key")}` > key)
    before = before.previousElementSibling;
  if (before) before.after(item);
  else element("items").prepend(item);
}

onSubmit("login", async () => {
  const ring = await attach(element("url").value, { token: element("token").value });
  [element("login").hidden, element("add").hidden] = [true, false];
  onSubmit("add", async () => {
    const text = element("text").value;
    element("text").value = "";
    const number = await ring.increment("list-counter");
    await ring.set(`list/${String(number).padStart(9, "0")}`, text);
  });

  /** @type {Map<string, HTMLElement>} */
  const rows = new Map();
  for await (const change of await ring.watch("list/", { current: true, reconnect: true })) {
    if (!("key" in change)) {
      report(change.event === "stale" ? "Reconnecting" : "Live");
      continue;
    }
    const key = `${change.key}`;
    rows.get(key)?.remove();
    rows.delete(key);
    if (change.event === "delete") continue;
    const item = row(change.value, () => ring.delete(change.key));
    rows.set(key, item);
    insert(item, key);
  }
});
