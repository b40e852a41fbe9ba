// What the page concludes from the leases that members report.

import assert from "node:assert/strict";
import { test } from "node:test";

import { divide, judge, rangeAt } from "../../src/dashboard/ranges.js";
import { Roster, pointOf } from "../../src/dashboard/roster.js";
import { Mock, idAt } from "./mock.js";

/** @import { Member } from "../../src/dashboard/types.js" */

/** @type {(from: number, to: number | null, more?: Partial<Member>) => Member} */
function member(from, to, more = {}) {
  const id = idAt(from);
  const lease = to === null ? null : { from: id, to: idAt(to), epoch: 1 };
  const nothing = { addr: null, version: null, share: null, records: null, self: false };
  return { id, role: "member", state: "ready", lease, replicas: [id], ...nothing, ...more };
}

/** @type {(members: Member[], replication?: number, isComplete?: boolean) => string} */
function verdict(members, replication = 1, isComplete = true) {
  const roster = new Roster();
  roster.update({ members, links: [] }, "chord", 0);
  const { ranges, wanted } = divide(roster.members, replication, isComplete);
  assert(rangeAt(ranges, 0.01) && rangeAt(ranges, 0.99), "the ranges cover the top");
  return judge(roster.members, { ranges, wanted }, replication).text;
}

test("an id is its place on the ring", () => {
  assert.equal(pointOf(idAt(0.75)), 0.75);
});

test("leases that cover the ring leave no gap", () => {
  const whole = "Every range has an owner and 1 copy";
  assert.equal(verdict([member(0.25, 0.25)]), whole);
  assert.equal(verdict([member(0.25, 0.75), member(0.75, 0.25)]), whole);
  assert.equal(verdict([member(0.25, 0.5), member(0.75, 0.75)]), whole);
  for (const size of [3, 200]) assert.match(verdict(new Mock("chord", size).members, 3), /^Every/);
});

test("a ring with fewer members than copies is not called healthy", () => {
  assert.equal(verdict([member(0.25, 0.25)], 3), "Too few members: every range has only 1 copy");
});

test("a gap is found wherever it is", () => {
  const quarter = "25.0 % of the ring has no owner";
  assert.equal(verdict([member(0.25, 0.5), member(0.75, 0.25)]), quarter);
  assert.equal(verdict([member(0.125, 0.5), member(0.5, 0.875)]), quarter);
  assert.equal(verdict([member(0.25, 0.75), member(0.75, 0)]), quarter);
  assert.equal(verdict([member(0.25, null)]), "100.0 % of the ring has no owner");
});

test("a copy on a member that does not answer does not count", () => {
  const replicas = [0.25, 0.5, 0.75].map(idAt);
  const [one, other] = [member(0.25, 0.75, { replicas }), member(0.75, 0.25, { replicas })];
  assert.match(verdict([one, other], 2), /^Every/);
  const lost = member(0.5, null, { state: "unreachable" });
  const weak = member(0.25, 0.75, { replicas: replicas.slice(0, 2) });
  assert.equal(verdict([weak, lost, other], 2), "50.0 % of the ring lacks a copy");
});

test("a range without a report is neither healthy nor lost", () => {
  const half = "No report on 50.0 % of the ring";
  assert.equal(verdict([member(0.25, 0.75)], 1, false), half);
  assert.equal(verdict([member(0.25, 0.75), member(0.75, null, { state: "unknown" })]), half);
});

test("a member is lost only if a complete list lacks it, and is forgotten after five minutes", () => {
  const roster = new Roster();
  const [one, other] = [member(0.25, 0.75), member(0.75, 0.25)];
  const update = (/** @type {Member[]} */ members, now = 0, incomplete = "") =>
    roster.update({ members, links: [], incomplete }, "chord", now);
  update([one, other]);
  assert.deepEqual(update([one], 0, "too many").lost, []);
  update([one, other]);
  assert.equal(update([one]).lost[0]?.id, other.id);
  assert.deepEqual([update([one], 299_000).lost.length, roster.members.length], [0, 2]);
  update([one], 300_000);
  assert.equal(roster.members.length, 1);
});
