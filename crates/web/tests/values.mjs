// Values come back exactly, or are refused. `cargo xtask web --test` runs this in Node.js.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const built = (name) => new URL(`../../../target/web/${name}`, import.meta.url);
const source = readFileSync(built("rs2p_web.js"), "base64");
const { initSync, Dictionary } = await import(`data:text/javascript;base64,${source}`);
initSync({ module: readFileSync(built("rs2p_web_bg.wasm")) });

// The dictionary stays offline.
globalThis.WebSocket = class { close() {} };
const dictionary = new Dictionary("WS://127.0.0.1:1");

const extension = (extType, ...bytes) => Object.assign(new Uint8Array(bytes), { extType });
const kept = [
  0, -0, 0.1, 94.52706955539223, NaN, -Infinity, 2 ** 53, 2 ** 53 + 2, 2 ** 63, 1e300,
  2n ** 53n + 1n, 2n ** 64n - 1n, -(2n ** 63n), "", "grün 😀\ufffd", "\ufeffmark", true, [null, []],
  new Date(0), new Date(-1), new Date(1797537579123), new Date("9999-12-31"),
  new Uint8Array([0, 255]), extension(5, 1, 2), extension(-1, 0, 0, 0, 4, 0, 0, 0, 1),
  JSON.parse('{"__proto__":{"admin":true},"constructor":1}'), { bin: "00", when: [new Date(1)] },
];
for (const value of kept) {
  dictionary.set("key", value);
  assert.deepEqual(dictionary.get("key"), value);
}

const cycle = {};
cycle.left = cycle.right = cycle;
const refused = [
  [new Map([["a", 1]]), /Map.*fromEntries/], [new Set([1]), /Set/], [new ArrayBuffer(1), /Uint8Array/],
  [new Float32Array(1), /Float32Array/], [new DataView(new ArrayBuffer(1)), /DataView/], [/x/, /RegExp/],
  [new (class Point {})(), /Point/], [() => 1, /function/], [Symbol(), /symbol/], [new Date(NaN), /Date/],
  [new Date(8.64e15), /9999/], [undefined, /undefined/],
  [1n, /Number/], [2n ** 64n, /64 bits/], [[undefined], /undefined/], [{ a: undefined }, /undefined/],
  [new Array(1), /undefined/], ["\ud800", /surrogate/], [cycle, /itself/], [extension(128), /extType/],
];
dictionary.set("key", "before");
for (const [value, reason] of refused) {
  assert.throws(() => dictionary.set("key", value), reason);
  assert.equal(dictionary.get("key"), "before");
}

// The network can have keys that an offline page has never seen.
for (const call of [() => dictionary.get("other"), () => dictionary.delete("other"), () => dictionary.keys()]) {
  assert.throws(call, /not known.*ready\(\)/);
}
assert.deepEqual(dictionary.localKeys(), ["key"]);
const ready = dictionary.ready();
dictionary.close();
await assert.rejects(ready, /closed/);
console.log(`${kept.length} values came back, ${refused.length} were refused`);
