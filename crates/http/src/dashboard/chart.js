// Charts of the last two minutes. Times without samples stay empty.

import { element, show, svg } from "./dom.js";

/** @typedef {{ time: number, value: number, kind: string }} Sample `kind` is a class. */

/** The milliseconds that a chart shows at most. */
const WINDOW = 120_000;
/** Samples that are further apart are not joined. */
const GAP = 6000;
const [TOP, BOTTOM] = [18, 102];

export class Series {
  /** @type {Sample[]} */
  samples = [];

  /** @param {Sample} sample */
  add(sample) {
    this.samples = [...this.samples.filter((it) => sample.time - it.time < WINDOW), sample];
  }
}

/**
 * @param {string} id
 * @param {Series[]} all
 * @param {(value: number) => string} unit
 */
export function showChart(id, all, unit) {
  const width = element(id).clientWidth;
  const samples = all.flatMap((it) => it.samples);
  if (samples.length === 0) return;
  const times = samples.map((it) => it.time);
  const end = Math.max(...times);
  const seconds = Math.max(1, Math.ceil((end - Math.min(...times)) / 30_000)) * 30;
  const top = Math.max(1, ...samples.map((it) => it.value));
  const x = (/** @type {number} */ time) =>
    (width * (1 - (end - time) / seconds / 1000)).toFixed(1);
  const y = (/** @type {number} */ value) => (BOTTOM - (value / top) * (BOTTOM - TOP)).toFixed(1);
  const shapes = all.flatMap(runs).flatMap(({ kind, start, steps }) => {
    const line = steps.map((it) => `V${y(it.value)}H${x(it.time)}`).join("");
    return [
      svg("path", { class: `area ${kind}`, d: `M${x(start)} ${BOTTOM}${line}V${BOTTOM}z` }),
      svg("path", { class: `line ${kind}`, d: `M${x(start)} ${y(steps[0]?.value ?? 0)}${line}` }),
    ];
  });
  show(
    element(id),
    svg("path", { class: "axis", d: `M0 ${TOP}H${width}M0 ${BOTTOM}H${width}` }),
    ...shapes,
    svg("text", { x: 0, y: TOP - 6 }, unit(top)),
    svg("text", { x: 0, y: BOTTOM + 15 }, `${seconds} s earlier`),
    svg("text", { x: width, y: BOTTOM + 15, "text-anchor": "end" }, "last update"),
  );
}

/**
 * Joins consecutive samples of one kind. Each sample covers the time since the one before.
 * @param {Series} series
 */
function runs({ samples }) {
  /** @type {{ kind: string, start: number, steps: Sample[] }[]} */
  const all = [];
  samples.forEach((sample, at) => {
    const before = samples[at - 1];
    if (!before || sample.time - before.time > GAP) return;
    const run = all.at(-1);
    if (run?.kind === sample.kind && run.steps.at(-1) === before) run.steps.push(sample);
    else all.push({ kind: sample.kind, start: before.time, steps: [sample] });
  });
  return all;
}
