// What the tests of js2p leave out.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { describe, it } = require("node:test");
const { ChordSocket, MeshSocket, Protocol, SyncSocket, chord, mesh, sync } = require("rs2p/js2p");
const { LONG, home, until, unique } = require("./support.js");

function open(t, Socket, options) {
  const protocol = new Protocol((t.subnet ??= unique()), "Plaintext", {
    timeout: LONG,
    ...options,
  });
  const socket = new Socket("127.0.0.1", 0, protocol);
  t.after(() => socket.close());
  return socket;
}

describe("the sockets of js2p", { concurrency: 4, timeout: 4 * LONG }, () => {
  it("a dictionary shows its writes at once, and refuses one of a leased key", async (t) => {
    const [a, b] = [open(t, SyncSocket), open(t, SyncSocket)];
    const written = a.set("__proto__", 1);
    assert.deepEqual([...a.items()], [[Buffer.from("__proto__"), 1]]);
    await written;
    const [[, key, value, { owner }]] = await Promise.all([
      once(b, "update"),
      b.connect(...a.addr),
    ]);
    assert.deepEqual([key, value, owner], [Buffer.from("__proto__"), 1, a.id]);
    assert.throws(() => b.set(key, 2), { kind: "conflict" });
    assert.deepEqual([...b.values()], [1]);
    assert.deepEqual(a.popitem(), [key, 1]);
    await once(b, "delete");
    assert.equal(b.get(key, "fallback"), "fallback");
    await Promise.all([a.set("last", 1), a.close()]);
  });

  it("a dictionary takes back a write that its node refuses", async (t) => {
    const socket = open(t, SyncSocket, { maxValue: 100 });
    await socket.set("key", 1);
    const written = socket.set("key", "x".repeat(200));
    assert.equal(socket.get("key").length, 200);
    await assert.rejects(written, { kind: "too_large" });
    assert.equal(socket.get("key"), 1);
  });

  for (const Socket of [ChordSocket, SyncSocket]) {
    it(`an update of a ${Socket.name} that breaks a limit changes no key`, async (t) => {
      const socket = open(t, Socket);
      const values = () => Promise.all(["a", "b"].map((key) => socket.get(key)));
      await socket.update({ a: 1, b: 1 });
      const long = "k".repeat(70_000);
      const refused = [{ k: "x".repeat(1_100_000) }, { [long]: 1 }];
      // A dictionary finds such a key absent.
      if (Socket === ChordSocket) refused.push({ [long]: null });
      for (const last of refused) {
        await assert.rejects(socket.update({ a: 2, b: null, ...last }), { kind: "too_large" });
        assert.deepEqual(await values(), [1, 1]);
      }
      // Later calls follow it, even if the program does not wait.
      await Promise.all([socket.update({ a: null, b: 2, absent: undefined }), socket.set("a", 3)]);
      assert.deepEqual(await values(), [3, 2]);
      await socket.update({ a: null });
      assert.deepEqual(await values(), [undefined, 2]);
    });
  }

  it("a ring lists old and new keys", async (t) => {
    const [a, b] = [0, 1].map(() => open(t, ChordSocket, { args: ["--timeout=2m"] }));
    await a.join();
    await a.set("old", 1);
    const connected = b.connect(...a.addr);
    assert.throws(() => [...b.keys()], { kind: "incomplete" });
    assert.ok(await connected);
    await b.set("new", 2);
    await until(() => [...b.keys()].length === 2);
    assert.deepEqual(await b.copy(), { old: 1, new: 2 });
    assert.deepEqual((await Promise.all(b.values())).sort(), [1, 2]);
    assert.equal(await a.pop("old"), 1);
    await until(() => [...b.keys()].length === 1);
    assert.equal(await b.get("old", "fallback"), "fallback");
  });

  it("two rings that join before they connect share their keys", async (t) => {
    const [a, b] = [0, 1].map(() => open(t, ChordSocket, { args: ["--timeout=2m"] }));
    await Promise.all([a.join(), b.join()]);
    await Promise.all([a.set("a", 1), b.set("b", 2)]);
    assert.ok(await b.connect(...a.addr));
    await until(async () => (await a.get("b")) === 2 && (await b.get("a")) === 1);
    assert.equal((await (await a.ready).status()).chord.partition, "availability");
  });

  it("a ring takes the mode that its user names", async (t) => {
    const socket = open(t, ChordSocket, { partition: "consistency", args: ["--timeout=2m"] });
    await socket.set("key", 1);
    assert.equal((await (await socket.ready).status()).chord.partition, "consistency");
  });

  it("a dictionary takes its protocol and `leasing` in both orders", async (t) => {
    const protocol = new Protocol(unique(), "Plaintext", { timeout: LONG });
    const [a, b] = [
      new SyncSocket("127.0.0.1", 0, protocol, false),
      new SyncSocket("127.0.0.1", 0, false, protocol),
    ];
    t.after(() => Promise.all([a.close(), b.close()]));
    await a.set("key", 1);
    const [[, , , meta], isConnected] = await Promise.all([
      once(b, "update"),
      b.connect(...a.addr),
    ]);
    assert.ok(isConnected && meta instanceof sync.metatuple);
    await b.set("key", 2);
    for (const rest of [["name"], [true, true], [protocol, protocol]])
      assert.throws(() => new SyncSocket("127.0.0.1", 0, ...rest), { kind: "usage" });
  });

  it("hashes and ids are the numbers of js2p", async (t) => {
    const js2p = (name) =>
      require(`${process.env.RS2P_INTEROP_PEERS}/js/node_modules/js2p/js_src/${name}`);
    const key = Buffer.from("colour");
    assert.deepEqual(chord.get_hashes(key).map(String), js2p("chord").get_hashes(key).map(String));
    for (const it of [mesh, chord]) assert.equal(it.max_outgoing, js2p("mesh").max_outgoing);
    const [a, b] = [open(t, ChordSocket), open(t, ChordSocket)];
    await Promise.all([once(a, "connect"), a.connect(...(await b.ready.then(() => b.addr)))]);
    const peer = a.routing_table.get(b.id);
    assert.ok(peer instanceof chord.ChordConnection);
    assert.equal(peer.id_10, b.id_10);
    assert.equal(`${b.id_10}`, `${js2p("base").from_base_58(b.id)}`);
  });

  it("a read of a ring that does not answer gives the fallback only with a timeout", async (t) => {
    const [a, b] = [0, 1].map(() => open(t, ChordSocket, { args: ["--timeout=500ms"] }));
    await b.ready;
    // Neither joins.
    assert.ok(await a.connect(...b.addr));
    assert.equal(await a.get("key", "fallback", 0.05), "fallback");
    await assert.rejects(a.get("key", "fallback"), { message: /call `join` on a socket/ });
  });

  it("failures are visible", async (t) => {
    const [error] = await once(open(t, MeshSocket, { program: `${home}/absent` }), "error");
    assert.equal(error.kind, "no_program");
    const socket = open(t, SyncSocket);
    assert.equal(await socket.send(["nobody"]), false);
    assert.equal(socket.status[0].kind, "no_peers");
    assert.throws(() => socket.send(["a"], 77), { kind: "unsupported" });
    process.kill((await socket.ready).pid, "SIGKILL");
    await once(socket, "error");
    assert.throws(() => socket.get("a"), { kind: "unreachable" });
  });
});
