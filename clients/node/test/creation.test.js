// How a ring arises, and what its last members do.
"use strict";

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const rs2p = require("rs2p");
const { LONG, start, unique, until } = require("./support.js");

const open = (t, options) => start(t, rs2p.chord, { args: ["--timeout=2m"], ...options });

describe("a new ring", { concurrency: 4, timeout: 4 * LONG }, () => {
  it("of a lone node is consistent, and needs no `init`", async (t) => {
    const ring = await open(t);
    assert.equal(await ring.increment("invoice"), 1);
    assert.equal((await ring.status()).chord.partition, "consistency");
    assert.equal(await ring.init(), false);
  });

  it("goes on when one of two members quits", async (t) => {
    const first = await open(t, { name: unique() });
    const second = await open(t, { name: unique(), connect: first.address });
    await until(async () => (await second.status()).chord.replicas.length === 2);
    assert.equal(await first.increment("invoice"), 1);
    await first.close();
    assert.equal(await second.increment("invoice"), 2);
  });

  it("waits for `init`, and its members say so", async (t) => {
    const warnings = [];
    const first = await open(t, { awaitInit: true, onWarning: (text) => warnings.push(text) });
    await until(() => warnings.some((text) => text.includes("init")));
    const second = await open(t, { connect: first.address, args: ["--timeout=1s"] });
    await assert.rejects(second.get("colour"), { kind: "timeout", message: /init/ });
  });

  it("is created by an `init` that follows a waiting call", async (t) => {
    const ring = await open(t, { awaitInit: true });
    assert.deepEqual(await Promise.all([ring.increment("invoice"), ring.init()]), [1, true]);
  });
});
