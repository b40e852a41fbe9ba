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

onSubmit("login", async () => {
  const ring = await attach(element("url").value, { token: element("token").value });
  [element("login").hidden, element("add").hidden] = [true, false];
  onSubmit("add", async () => {
    const text = element("text").value;
    const number = await ring.increment("list-counter");
    await ring.set(`list/${String(number).padStart(9, "0")}`, text);
  });

  const rows = new Map();
  for await (const change of await ring.watch("list/", { current: true, reconnect: true })) {
    if (change.event === "update")
      rows.set(
        change.key,
        row(change.value, () => ring.delete(change.key)),
      );
    else if (change.event === "delete") rows.delete(change.key);
    else report(change.event === "stale" ? "Reconnecting" : "Live");
    element("items").replaceChildren(...[...rows.keys()].sort().map((key) => rows.get(key)));
  }
});
