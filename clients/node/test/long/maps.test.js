// Maps that deltas have made large.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const v8 = require("node:v8");
const vm = require("node:vm");

const rs2p = require("rs2p");
const { LONG, start } = require("../support.js");

const entries = (count, prefix) =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`${prefix}/${n}`, "x".repeat(90)]));

test("a map of 30 MB is read and watched", { timeout: 4 * LONG }, async (t) => {
  const [node, expected] = [await start(t, rs2p.sync), {}];
  for (let delta = 0; delta < 60; delta++) {
    await node.patch("map", entries(5000, delta));
    Object.assign(expected, entries(5000, delta));
  }
  assert.deepEqual(await node.get("map"), expected);
  const watch = await node.watch("map", { current: true });
  assert.deepEqual((await watch.next()).value.value, expected);
});

test("a stalled reader holds at most 50 MB of a map", { timeout: 4 * LONG }, async (t) => {
  v8.setFlagsFromString("--expose-gc");
  const collect = vm.runInNewContext("gc");
  const used = () => (collect(), process.memoryUsage().heapUsed);
  for (const way of ["watch", "events"]) {
    const node = await start(t, rs2p.sync);
    await node.patch("map", entries(8500, "ab"));
    const before = used();
    const reader = await node[way]();
    // Each version has to arrive, and together they are far more than the bound.
    const other = await node.watch("map");
    for (let n = 0; n < 100; n++) await Promise.all([node.patch("map", { n }), other.next()]);
    await other.close();
    const megabytes = (used() - before) / 1e6;
    t.diagnostic(`${way}: ${Math.round(megabytes)} MB`);
    assert.ok(megabytes < 50);
    await reader.close();
  }
});
