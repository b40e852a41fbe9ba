// The shortcuts for frequent cases give what the general code gives.
"use strict";

const assert = require("node:assert/strict");
const { it } = require("node:test");
const { keyWord, parse } = require("../src/codec.js");
const { encodeWords } = require("../src/connection.js");
const { Table } = require("../src/table.js");

const TEXTS = ["", "a", "a/b:c", "\0\n\x7f", '"', "\\", "é", "a🦀", "\u2028", "x".repeat(2000)];

it("a table behaves as a Map", () => {
  // All sequences of six steps, each of which sets or deletes one of three keys.
  for (let sequence = 0; sequence < 6 ** 6; sequence++) {
    const [table, map] = [new Table(), new Map()];
    for (let step = 0, rest = sequence; step < 6; step++, rest = Math.floor(rest / 6)) {
      const key = rest % 3;
      if (rest % 6 < 3) for (const each of [table, map]) each.set(key, step);
      else assert.equal(table.delete(key), map.delete(key));
    }
    const state = (each) => `${each.size} ${[...each.entries()]} ${[0, 1, 2].map(each.get, each)}`;
    assert.equal(state(table), state(map));
  }
});

it("a text and its bytes are the same key", () => {
  for (const text of TEXTS) assert.equal(keyWord(text), `hex:${Buffer.from(text).toString("hex")}`);
});

it("reads are encoded and parsed as JSON", () => {
  for (const text of TEXTS) {
    assert.equal(encodeWords(["get", text]), JSON.stringify(["get", text]));
    const rests = [{ value: text }, { value: null }, { bytes: 7 }, { value: text, warning: "w" }];
    for (const rest of rests) {
      const reply = { call: 12, reply: "get", key: text, ...rest };
      assert.deepEqual(parse(JSON.stringify(reply)), reply);
    }
  }
});
