// Runs the steps of the cases that all clients share. `clients/python/tests/test_suite.py` has the cases.
"use strict";

const { createInterface } = require("node:readline");
const rs2p = require("rs2p");
const { allow } = require("../src/error.js");

const [watches, locks, keys] = [new Map(), [], new Map()];
let ring;

const steps = {
  async attach(node, timeout, lazy) {
    ring = await rs2p.attach(node.includes("://") ? node.split(",") : node, {
      timeout: 1000 * timeout,
      lazy: lazy || undefined,
    });
  },
  init: () => ring.init(),
  get: (key) => ring.get(key),
  has: (key) => ring.has(key),
  set: (key, value) => ring.set(key, value),
  fill: (key, size) => ring.set(key, Buffer.alloc(size)),
  copy: async (from, to) => ring.set(to, await ring.get(from)),
  set_if: (key, expected, value) => ring.setIf(key, expected, value),
  update: (items) => ring.update(items),
  get_many: (names) => ring.getMany(names).then((found) => names.map((it) => found.get(it))),
  merge: (key, fields) => ring.merge(key, fields),
  delete: (key) => ring.delete(key),
  pop: (key) => ring.pop(key),
  clear: async (prefix) => void (await ring.clear(prefix)),
  len: () => ring.size(),
  count: (key, length) => Promise.all(Array.from({ length }, () => ring.increment(key))),
  touch: (key, time) => ring.touch(key, 1000 * time),
  ttl: (key) => ring.ttl(key).then((left) => left && left / 1000),
  keys: (prefix) => ring.keys(prefix),
  async sizes(prefix) {
    const sizes = [];
    for await (const [, value] of ring.scan(prefix)) sizes.push(value.length);
    return sizes;
  },
  async watch(prefix, current) {
    watches.set(prefix, await ring.watch(prefix, { current, reconnect: true }));
  },
  async next(prefix) {
    const { event, key, value } = (await watches.get(prefix).next()).value;
    return key ? [key, value] : event;
  },
  lock: (key, lease, wait) =>
    ring
      .lock(key, { lease: 1000 * lease, wait: 1000 * wait })
      .then((lock) => locks.push(lock) - 1, allow("conflict")),
  async cancel(step, key, delay) {
    const signal = AbortSignal.timeout(Math.round(1000 * delay));
    const begun =
      step === "lock"
        ? ring.lock(key, { lease: 3_600_000, signal })
        : ring.register(key, 1, { expire: 3_600_000, signal });
    await begun.then(
      (holder) => holder[Symbol.asyncDispose](),
      () => {},
    );
  },
  held: (index) => locks[index].held,
  release: (index) => locks[index].release(),
  async register(key, value, time) {
    keys.set(key, await ring.register(key, value, { expire: 1000 * time }));
  },
  registered: (key) => !keys.get(key).signal.aborted,
  unregister: (key) => keys.get(key).close(),
  close: () => ring.close(),
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, ...args] = JSON.parse(line);
    try {
      console.log(JSON.stringify({ result: (await steps[name](...args)) ?? null }));
    } catch (error) {
      if (!(error instanceof rs2p.Rs2pError)) throw error;
      console.log(
        JSON.stringify({ kind: error.kind, unknown: error.outcomeUnknown, text: error.message }),
      );
    }
  }
  process.exit();
}

main();
