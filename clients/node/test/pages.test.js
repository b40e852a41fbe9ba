// The examples on the pages of an installed js2p, and its documented types, with `rs2p/js2p`.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { test } = require("node:test");
const vm = require("node:vm");
const js2p = require("rs2p/js2p");
const { LONG, unique, until } = require("./support.js");

const PAGES = `${process.env.RS2P_INTEROP_PEERS}/js/node_modules/js2p/docs/javascript/tutorial`;

/** The listings of a page, with loopback addresses. */
function examples(page) {
  const blocks = fs
    .readFileSync(`${PAGES}/${page}.rst`, "utf8")
    .split("code-block:: javascript")
    .slice(1);
  return blocks.map((block) =>
    Array.from(block.matchAll(/^ +(?:>|\.{3,}) (.*)/gm), (it) => it[1])
      .join("\n")
      .replaceAll(/\('[\d.]+', \d+/g, "('127.0.0.1', 0")
      .replaceAll(/\['[\d.]+', /g, "['127.0.0.1', "),
  );
}

function open(t, Socket) {
  const socket = new Socket(
    "127.0.0.1",
    0,
    new js2p.Protocol((t.subnet ??= unique()), "Plaintext", { timeout: LONG }),
  );
  t.after(() => socket.close());
  return socket;
}

/** Runs a listing with a socket, and closes those that it creates. */
async function run(code, sock, printed) {
  const scope = {
    ...{ sock, Buffer, SSL: null, WS: null, util: require("node:util"), require: () => js2p },
    console: { log: (it) => printed.push(it) },
    // The listing iterates over an object.
    update_dict: Object.assign(["a"], { a: "b" }),
  };
  const sockets = vm.runInNewContext(`${code}\n;[sock, SSL, WS]`, scope);
  for (const made of sockets) if (made && made !== sock) await made.ready.then(() => made.close());
}

for (const [page, Socket, count] of [
  ["sync", js2p.SyncSocket, 7],
  ["chord", js2p.ChordSocket, 6],
]) {
  test(`the examples and types of the page on ${page} hold on one socket`, async (t) => {
    const [sock, printed] = [open(t, Socket), []];
    assert.deepEqual([...sock.keys()], []);
    assert.equal(examples(page).length, count);
    for (const code of examples(page)) await run(code, sock, printed);
    assert.equal(`${await sock.get("test key")}`, "value");
    await until(() => printed.some((it) => /^a was (added|updated to have value b)/.test(it)));

    const deleted = once(sock, "delete");
    await sock.update({ a: null });
    assert.deepEqual((await deleted)[1], Buffer.from("a"));
    assert.ok(printed.includes("The association with key a was deleted"));
    const [[key], [[item]], [popped, value]] = [
      [...sock.keys()],
      [...sock.items()],
      sock.popitem(),
    ];
    assert.ok([key, item, popped].every(Buffer.isBuffer) && (await value));
    for (const method of ["get", "set", "del", "pop", "apply_delta"])
      assert.throws(() => sock[method](undefined, {}), TypeError);
    assert.throws(() => sock.apply_delta("map", 1), TypeError);
    assert.ok(sock instanceof js2p.mesh.MeshSocket && !({} instanceof js2p.MeshSocket));
    await sock.set("last", 1);
  });
}

test("the examples of the page on the mesh run", async (t) => {
  const [sock, peer, printed] = [open(t, js2p.MeshSocket), open(t, js2p.MeshSocket), []];
  await peer.ready;
  await sock.connect(...peer.addr);
  await until(() => peer.routing_table.size);
  await Promise.all([once(sock, "message"), peer.send(["yes", "I did"], js2p.flags.whisper)]);
  for (const code of examples("mesh")) await run(code, sock, printed);
  assert.deepEqual(printed.at(-1), [2, "yes", "I did"]);
  await until(() => peer.recv()?.packets[1] === "Did you get this?");
});

test("a write of a leased key throws, and leaves the value", async (t) => {
  const [one, two] = [open(t, js2p.SyncSocket), open(t, js2p.SyncSocket)];
  await one.ready;
  await two.connect(...one.addr);
  await Promise.all([once(two, "update"), one.set("k", { a: 1 })]);
  for (const method of ["set", "del", "pop", "apply_delta"])
    assert.throws(() => two[method]("k", {}), { kind: "conflict" });
  assert.throws(() => two.update({ k: 2 }), { kind: "conflict" });
  assert.deepEqual(two.get("k"), { a: 1 });
  await Promise.all([once(two, "delete"), one.del("k")]);
  await two.set("k", 2);
});

test("a late answer about a lease does not bring it back after a deletion", async (t) => {
  const [one, two] = [open(t, js2p.SyncSocket), open(t, js2p.SyncSocket)];
  await one.ready;
  await two.connect(...one.addr);
  await Promise.all([once(two, "update"), one.set("k", 1)]);
  const control = await two.run((node) => node.control);
  const leased = await control.ask({ words: ["entry", "k"] });
  const deleted = once(two, "delete");
  const ask = t.mock.method(control, "ask", () => deleted.then(() => leased), { times: 1 });
  assert.throws(() => two.set("k", 2), { kind: "conflict" });
  await Promise.all([deleted, one.del("k")]);
  await new Promise(setImmediate);
  assert.equal(ask.mock.calls[0].arguments[0].words[0], "entry");
  await two.set("k", 2);
});
