// Divides the ring by the leases that its members report, and summarizes the network in a sentence.

import { count, percent } from "./format.js";
import { isLive, pointOf, toneOf } from "./roster.js";

/** @import { Known, Range, Verdict } from "./types.js" */

/**
 * The leased ranges and the gaps between them.
 * @param {Known[]} members In the order of the ring.
 * @param {number} replication
 * @param {boolean} isComplete Whether these are all members. Otherwise a gap can have an owner.
 */
export function divide(members, replication, isComplete) {
  const storing = members.filter((it) => isLive(it) && it.role !== "client");
  const byId = new Map(storing.map((it) => [it.id, it]));
  const wanted = Math.min(replication, storing.filter((it) => it.state !== "unknown").length);
  /** @type {Range[]} */
  const owned = storing.flatMap((owner, at) => {
    if (owner.lease) {
      const copies = (owner.replicas ?? []).flatMap((id) => byId.get(id) ?? []);
      const tone = copies.length < wanted ? "warn" : "good";
      return [range(pointOf(owner.lease.from), pointOf(owner.lease.to), tone, owner, copies)];
    }
    const next = storing[(at + 1) % storing.length] ?? owner;
    return owner.state === "unknown" ? [range(owner.point, next.point, "unknown", owner, [])] : [];
  });
  const tone = isComplete ? "bad" : "unknown";
  const start = owned[0]?.from ?? 0;
  let end = Math.max(start, ...owned.map((it) => it.to - 1));
  const gaps = [];
  for (const { from, to } of [...owned, { from: start + 1, to: start + 1 }]) {
    if (from > end) gaps.push(range(end % 1, from % 1, tone, null, []));
    end = Math.max(end, to);
  }
  return { ranges: [...owned, ...gaps], wanted };
}

/**
 * @param {Range[]} ranges
 * @param {number} point
 */
export function rangeAt(ranges, point) {
  return ranges.find((it) => (point < it.from ? point + 1 : point) < it.to);
}

/**
 * @param {Known[]} members
 * @param {{ ranges: Range[], wanted: number }} ring It has no ranges unless the network is a ring.
 * @param {number} replication
 * @returns {Verdict}
 */
export function judge(members, { ranges, wanted }, replication) {
  const share = (/** @type {string} */ tone) =>
    ranges.reduce((sum, it) => sum + (it.tone === tone ? it.to - it.from : 0), 0);
  const [unowned, weak, unknown] = [share("bad"), share("warn"), share("unknown")];
  if (unowned > 0) return { tone: "bad", text: `${percent(unowned)} of the ring has no owner` };
  if (weak > 0) return { tone: "warn", text: `${percent(weak)} of the ring lacks a copy` };
  const listed = members.filter((it) => it.state !== "gone");
  const waiting = listed.filter((it) => ["warn", "bad"].includes(toneOf(it))).length;
  if (waiting > 0) return { tone: "warn", text: `${count(waiting, "member")} cannot serve` };
  if (unknown > 0) return { tone: "unknown", text: `No report on ${percent(unknown)} of the ring` };
  if (ranges.length > 0) {
    const copies = wanted === 1 ? "1 copy" : `${wanted} copies`;
    if (wanted < replication)
      return { tone: "unknown", text: `Too few members: every range has only ${copies}` };
    return { tone: "good", text: `Every range has an owner and ${copies}` };
  }
  if (listed.length === 1) return { tone: "unknown", text: "This node is alone" };
  const remaining = listed.length < members.length ? " remaining" : "";
  return listed.every((it) => it.state === "ready")
    ? { tone: "good", text: `All ${listed.length}${remaining} members are ready` }
    : { tone: "unknown", text: `This node knows ${count(listed.length - 1, "other node")}` };
}

/**
 * @type {(from: number, to: number, tone: Range["tone"], owner: Known | null, copies: Known[]) => Range}
 */
function range(from, to, tone, owner, copies) {
  return { from, to: to > from ? to : to + 1, tone, owner, copies };
}
