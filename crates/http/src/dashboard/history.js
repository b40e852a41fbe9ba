// The card of changes: who has come and gone, and how long the network took to repair itself.

import { Series, showChart } from "./chart.js";
import { html } from "./dom.js";
import { clock, count, duration, titleOf } from "./format.js";
import { Table } from "./table.js";

/** @import { Known, Tone, Verdict } from "./types.js" */
/** @import { Row } from "./table.js" */

const MAX_CHANGES = 100;
const NAMED = 6;

export class HistoryCard {
  #table = new Table("changes");
  #series = new Series();
  /** The latest first. @type {Row[]} */
  #changes = [];
  #logged = 0;
  /** @type {Tone | null} */
  #tone = null;
  /** The last poll before the present damage. A repair can be over before the next one. @type {number | null} */
  #intactAt = null;
  /** @type {number | null} */
  #polledAt = null;

  /**
   * @param {{ joined: Known[], lost: Known[] }} changes
   * @param {number} live The number of members that answer.
   * @param {Verdict} verdict
   * @param {number} now
   */
  record({ joined, lost }, live, { tone, text }, now) {
    if (lost.length > 0)
      this.#log(now, "bad", `${count(lost.length, "member")} lost: ${names(lost)}`);
    if (joined.length > 0) {
      this.#log(now, "unknown", `${count(joined.length, "member")} joined: ${names(joined)}`);
    }
    const isDamaged = tone === "bad" || tone === "warn";
    if (lost.length > 0 || (isDamaged && this.#tone === "good")) this.#intactAt ??= this.#polledAt;
    if (tone === "good" && this.#intactAt !== null) {
      this.#log(
        now,
        tone,
        `Recovered within ${duration(Math.ceil((now - this.#intactAt) / 1000))}. ${text}`,
      );
    } else if (tone !== this.#tone || lost.length > 0) {
      this.#log(now, tone, text);
    }
    if (!isDamaged) this.#intactAt = null;
    this.#polledAt = now;
    this.#tone = tone;
    // The previous state lasts until the page sees another.
    const previous = this.#series.samples.at(-1);
    if (previous) this.#series.add({ ...previous, time: now });
    this.#series.add({ time: now, value: live, kind: tone });
    showChart("history-chart", [this.#series], (it) => count(it, "member"));
    this.#table.update({ Time: "id", Change: "wrap" }, this.#changes);
  }

  /** @type {(time: number, tone: Tone, text: string) => void} */
  #log(time, tone, text) {
    const cells = [clock(time), html("span", { class: `state ${tone}` }, text)];
    this.#changes = [{ id: `${this.#logged++}`, cells }, ...this.#changes].slice(0, MAX_CHANGES);
  }
}

/** @param {Known[]} members */
function names(members) {
  const named = members.slice(0, NAMED).map(titleOf);
  return named.join(", ") + (members.length > NAMED ? ", …" : "");
}
