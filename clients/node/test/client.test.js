"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const net = require("node:net");
const { describe, it } = require("node:test");
const rs2p = require("rs2p");
const { Control } = require("../src/control.js");
const { ScriptedNode } = require("./scripted.js");
const { LONG, home, until, unique, start, script } = require("./support.js");

const suite = { concurrency: 4, timeout: 4 * LONG };
const fails = (promise, kind, more) =>
  assert.rejects(promise, { name: "Rs2pError", kind, ...more });
const lease = 10 * LONG;

const VALUES = [
  ...["", "json:1", "@file", "--force", 'a\n\u2028\0"\\', "测试🙂".repeat(20_000), true, false],
  ...[0, -0, -1, 0.1, 1 / 3, 1e300, 5e-324, 2 ** 53 - 1, 2 ** 53, 2 ** 64, NaN, -Infinity],
  ...[2n ** 53n, 2n ** 64n - 1n, -(2n ** 63n), ['\\":12345678901234567890\\', 2n ** 60n]],
  ...[Buffer.alloc(0), Buffer.from("text"), Buffer.from([255]), new rs2p.Ext(5, Buffer.from("a"))],
  ...[[], {}, [null, { a: [null] }], { bin: "00" }, { ext: 1 }, { $map: [] }, [{ $f64: "x" }]],
  Array.from({ length: 500 }, (_, n) => Math.sin(n) * 10 ** (n - 250)),
  JSON.parse('{"__proto__":{"polluted":true},"constructor":1}'),
  new Map()
    .set(7, NaN)
    .set("7", 2n ** 63n)
    .set(Buffer.from("7"), { bin: 1 }),
];

/** The next change that is not about the watch's source, which load can interrupt. */
async function next(watch) {
  const { value } = await watch.next();
  return ["stale", "resumed"].includes(value.event) ? next(watch) : value;
}

for (const layer of [rs2p.sync, rs2p.chord]) {
  const open = async (t) => {
    const node = await start(t, layer, { args: layer === rs2p.chord ? ["--timeout=2m"] : [] });
    await until(async () => (await node.size()) === 0);
    return node;
  };

  describe(layer.name, suite, () => {
    it("returns values as they went in", async (t) => {
      const node = await open(t);
      const watch = await node.watch("", { current: true });
      assert.equal((await next(watch)).event, "caught_up");
      await Promise.all(VALUES.map((value, n) => node.set(`${n}`, value)));
      const seen = new Map();
      while (seen.size < VALUES.length) await next(watch).then((it) => seen.set(it.key, it.value));
      const listed = new Map(await node.entries());
      for (const [n, value] of VALUES.entries()) {
        if (layer === rs2p.chord) assert.ok(await node.setIf(`${n}`, value, value));
        for (const source of [node, seen, listed])
          assert.deepEqual(await source.get(`${n}`), value);
        assert.deepEqual(await node.pop(`${n}`), value);
      }
    });

    it("refuses values that would change", async (t) => {
      const node = await open(t);
      const circular = [];
      circular.push(circular);
      for (const value of [null, undefined, new Date(), { a: undefined }, circular, () => {}]) {
        await fails(node.set("a", value), "usage");
      }
      await assert.rejects(node.set("a", 2n ** 64n));
      for (const value of ["\ud800", { "\ud800": 1 }]) await fails(node.set("a", value), "usage");
      for (const key of [1, undefined, "\ud800"]) await fails(node.set(key, 1), "usage");
      await fails(node.set("a", 1, { ttl: 1000 }), "usage");
      for (const mib of [2, 35]) await fails(node.set("a", "x".repeat(mib << 20)), "too_large");
      await fails(node.command(), "usage");
      assert.equal(await node.size(), 0);
    });

    it("lists and clears any keys by prefix", async (t) => {
      const node = await open(t);
      const keys = ["--all", "__proto__", "a/1", "a/2", "hex:00", Buffer.from([255])];
      await node.update(keys.map((key) => [key, 1]));
      assert.deepEqual(await node.keys(), keys);
      assert.deepEqual(Object.fromEntries(await node.entries("a/")), { "a/1": 1, "a/2": 1 });
      for (const prefix of ["", undefined])
        await assert.rejects(node.clear(prefix), { kind: "usage", message: /prefix is empty/ });
      assert.equal(await node.clear("--all"), 1);
      assert.deepEqual([await node.delete("a/1"), await node.delete("a/1")], [true, false]);
      assert.equal(await node.pop("a/1"), undefined);
      assert.equal(await node.clear("", { all: true }), 4);
    });

    it("merges and expires", async (t) => {
      const node = await open(t);
      await node.set("a", { x: 1 });
      assert.deepEqual(await node.merge("a", { bin: 2 }), { x: 1, bin: 2 });
      if (layer === rs2p.sync) {
        await node.patch("a", { x: null, y: 3 });
        assert.deepEqual(await node.get("a"), { bin: 2, y: 3 });
      } else await assert.rejects(node.patch("a", { x: null }));
      await node.set("a", 1, { expire: 1000 });
      await until(async () => !(await node.has("a")));
    });
  });
}

describe("a ring", suite, () => {
  it("compares", async (t) => {
    const node = await start(t, rs2p.chord);
    assert.equal(await node.setIf("a", undefined, { x: 1 }), true);
    assert.equal(await node.setIf("a", undefined, 2), false);
    assert.equal(await node.setIf("a", await node.get("a"), undefined), true);
    assert.equal(await node.setIf("a", 1, 2), false);
  });

  it("grants a lock to one holder at a time", async (t) => {
    const node = await start(t, rs2p.chord);
    const first = await node.lock("job", { lease });
    await fails(node.lock("job", { wait: 0 }), "conflict");
    await assert.rejects(node.lock("job", { signal: AbortSignal.timeout(50) }), {
      name: "TimeoutError",
    });
    const second = node.withLock("job", (it) => !first.held && it.token > first.token, { lease });
    await node.flush();
    assert.ok(first.held);
    await first.release();
    assert.ok(await second);
    assert.ok(!first.signal.aborted);
    await assert.rejects(
      node.withLock("job", () => assert.fail("own"), { lease }),
      /own/,
    );
    await node.withLock("job", () => {}, { lease });
  });

  it("is named by a dictionary, which refuses locks and conditions", async (t) => {
    const node = await start(t, rs2p.sync);
    await node.set("a", 1);
    const calls = [
      () => node.lock("a"),
      () => node.withLock("a", assert.fail),
      () => node.setIf("a", 1, 2),
      () => node.setIf("a", 1, undefined),
      () => node.setIf("b", undefined, 2),
      () => node.increment("a"),
    ];
    for (const call of calls)
      await fails(call(), "unsupported", { message: /rs2p chord/, outcomeUnknown: false });
    assert.deepEqual(await node.entries(), [["a", 1]]);
  });
});

describe("nodes", suite, () => {
  it("send, receive and reply", async (t) => {
    const [a, b] = [await start(t, rs2p.mesh), await start(t, rs2p.mesh)];
    await fails(a.send("nobody"), "no_peers");
    const [atA, atB] = [await a.messages(), await b.messages()];
    assert.equal(await a.connect(b.address), b.id);
    const id = await a.send(...VALUES);
    const message = await next(atB);
    assert.deepEqual([message.id, message.sender, message.packets], [id, a.id, VALUES]);
    await message.reply(null, 1);
    assert.deepEqual((await next(atA)).packets, [null, 1]);
    const waiting = atA.next();
    await a.close();
    assert.ok((await waiting).done);
    await fails(a.send("closed"), "unreachable");
  });

  for (const stops of [true, false])
    it(`${stops ? "free" : "keep"} a lock at close if its work ${stops ? "stops" : "goes on"}`, async (t) => {
      const name = unique();
      const node = await start(t, rs2p.chord, { name });
      const client = await rs2p.attach(name, { timeout: LONG, onWarning() {} });
      const steps = new EventTarget();
      const work = (lock) => {
        steps.dispatchEvent(new Event("begun"));
        return stops ? once(lock.signal, "abort") : once(steps, "end");
      };
      const begun = once(steps, "begun");
      const ended = fails(client.withLock("job", work, { lease: 3_600_000 }), "lock_lost");
      await begun;
      await client.close();
      const next = node.withLock("job", () => {}, { wait: 0 });
      await (stops ? next : fails(next, "conflict"));
      steps.dispatchEvent(new Event("end"));
      await ended;
    });

  it("refuse a lease of over a day", async (t) => {
    const [node, day] = [await start(t, rs2p.sync), 86_400_000];
    const ring = await start(t, rs2p.chord);
    await fails(ring.lock("job", { lease: day + 1 }), "usage", { message: /one day/ });
    await ring.withLock("job", () => {}, { lease: day });
    await node.set("a", 1, { lease: day });
    await fails(node.set("a", 2, { lease: day + 1 }), "usage", { message: /1day/ });
  });

  it("report the lease of another node", async (t) => {
    const a = await start(t, rs2p.sync);
    await a.set("a", 1);
    const b = await start(t, rs2p.sync, { connect: a.address });
    await until(() => b.has("a"));
    await fails(b.set("a", 2), "conflict");
  });

  it("report a lock that another caller has released", async (t) => {
    const ring = await start(t, rs2p.chord);
    const lock = await ring.lock("job", { lease: 8000 });
    await ring.command("lock_release", "job", `${lock.token}`);
    await until(() => lock.signal.aborted);
    await fails(lock.release(), "lock_lost");
  });

  it("in memory fail to close if no peer has their writes", async (t) => {
    const peer = await start(t, rs2p.sync);
    const node = await start(t, rs2p.sync, { memory: true, connect: peer.address });
    await node.set("shared", 1);
    await peer.close();
    await until(async () => (await node.peers()).length === 0);
    await node.set("lost", 1);
    await assert.rejects(node.close(), /no peer/);
  });

  it("do not report an unknown key as absent", async (t) => {
    const server = net.createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    const node = await start(t, rs2p.sync, { connect: `127.0.0.1:${server.address().port}` });
    const calls = ["get", "has", "pop", "delete", "keys", "entries", "size"];
    await Promise.all(calls.map((call) => fails(node[call]("a"), "incomplete")));
    await fails(node.close(), "unreachable");
  });

  it("fail everything when killed, and serve an attached client after a restart", async (t) => {
    const name = unique();
    const node = await start(t, rs2p.chord, { name });
    await (await rs2p.attach(name, { timeout: LONG })).close();
    const client = await rs2p.attach(name, { timeout: LONG });
    t.after(() => client.close());
    await client.set("a", 1);
    const [watch, lock] = [await client.watch("a"), await client.lock("job", { lease: 8000 })];
    const waits = [next(watch), client.lock("job")].map((it) => fails(it, "unreachable"));
    process.kill(node.pid, "SIGKILL");
    await Promise.all([...waits, until(() => lock.signal.aborted), node.close()]);
    await fails(client.get("a"), "unreachable");
    await start(t, rs2p.chord, { name });
    assert.equal(await client.get("a"), 1);
  });

  it("are not replaced by another node of their name", async (t) => {
    const options = { name: unique(), memory: true };
    const node = await start(t, rs2p.sync, options);
    const client = await rs2p.attach(node.name, { timeout: LONG });
    t.after(() => client.close());
    await node.close();
    const other = await start(t, rs2p.sync, options);
    await assert.rejects(client.set("a", 1), { kind: "unreachable", message: /another/ });
    assert.equal(await other.size(), 0);
  });

  it("are an error while frozen", async (t) => {
    const node = await start(t, rs2p.sync);
    const status = await node.status();
    process.kill(node.pid, "SIGSTOP");
    const client = new rs2p.Dictionary(new Control(status.socket, 200), status);
    try {
      await until(() => client.flush().catch((error) => error.kind === "unresponsive"));
      await Promise.all(
        ["get", "watch", "lock"].map((it) => fails(client[it]("a"), "unresponsive")),
      );
      await fails(rs2p.attach(node.name, { timeout: 200 }), "unresponsive");
      process.kill(node.pid, "SIGCONT");
      await until(async () => (await client.size()) === 0);
    } finally {
      process.kill(node.pid, "SIGCONT");
      await client.close();
    }
  });

  it("survive Ctrl-C that the parent handles, and end when it is killed", async (t) => {
    const name = unique();
    const code = `require("rs2p").sync({ name: "${name}", timeout: ${LONG} }).then((node) => {
      process.on("SIGINT", () => node.set("interrupted", true));
      console.log("ready");
    })`;
    const parent = spawn(process.execPath, ["-e", code], { cwd: __dirname, detached: true });
    t.after(() => parent.kill("SIGKILL"));
    await once(parent.stdout, "data");
    const client = await rs2p.attach(name, { timeout: LONG });
    t.after(() => client.close());
    process.kill(-parent.pid, "SIGINT");
    await until(() => client.get("interrupted"));
    parent.kill("SIGKILL");
    await until(() => client.flush().catch((error) => error.kind === "unreachable"));
  });

  it("explain why they do not start", async (t) => {
    await assert.rejects(rs2p.sync({ program: `${home}/absent` }), {
      kind: "no_program",
      message: /cargo install/,
    });
    await assert.rejects(start(t, rs2p.sync, { noSuch: 1 }), {
      kind: "usage",
      message: /--no-such/,
    });
    await fails(start(t, rs2p.mesh, { listen: (await start(t, rs2p.mesh)).address }), "failed");
    await fails(rs2p.attach(unique(), { timeout: LONG }), "unreachable");
    await fails(rs2p.sync({ program: script("exec cat"), timeout: 50 }), "unresponsive");
    await fails(start(t, rs2p.sync, { program: script("echo other") }), "unsupported");
  });
});

describe("with a scripted node", suite, () => {
  /** A client whose node answers each command with the given lines. */
  async function scripted(t, answers) {
    const [node, client] = await ScriptedNode.local(t);
    node.answers = new Proxy({}, { get: (_, reply) => () => answers[reply] ?? { reply } });
    return client;
  }

  it("a watch passes on every notice, and throws when it cannot continue", async (t) => {
    const events = [
      { event: "stale", reason: "a" },
      { event: "resumed" },
      { event: "missed", count: 0, reason: "b" },
    ];
    const lines = [{ reply: "watch" }, ...events];
    const client = await scripted(t, { watch: lines, watch_messages: lines });
    const watch = await client.watch();
    for (const event of events) assert.deepEqual((await watch.next()).value, event);
    await fails(watch.next(), "incomplete");
    await fails(watch.next(), "incomplete");
    await fails(watch[Symbol.asyncIterator]().next(), "incomplete");
    await fails((await client.messages()).next(), "incomplete");
  });

  it("messages continue after a loss in the network", async (t) => {
    const events = [
      { event: "missed", count: 3, broadcasts: true },
      { event: "message", packets: ["a"] },
    ];
    const client = await scripted(t, { watch_messages: [{ reply: "watch" }, ...events] });
    assert.deepEqual((await (await client.messages()).next()).value.packets, ["a"]);
  });

  it("arguments of another shape are refused", async (t) => {
    const client = await scripted(t, {});
    await fails(client.set("a", 1, 1000), "usage");
    for (const it of [{ lease: new Date() }, { timeout: "soon" }, { expire: "1s" }])
      await fails(client.set("a", 1, it), "usage");
    await fails(client.set("a", 1, { expire: true }), "usage");
    const advice = { kind: "usage", message: /`expire` cannot be null.*touch\(key, null\)/ };
    await assert.rejects(client.set("a", 1, { expire: null }), advice);
    await assert.rejects(client.setIf("a", 1, 2, { expire: null }), advice);
    await assert.rejects(client.register("a", 1, { expire: null }), { message: /, not null$/ });
    await fails(client.lock("a", { wait: "1s" }), "usage");
    for (const it of [["ab"], Promise.resolve({})]) await fails(client.update(it), "usage");
  });

  it("work that has seen its lock lapse does not succeed", async (t) => {
    const grant = { reply: "hold", token: "1", left_ms: 900 };
    const client = await scripted(t, { hold: [grant] });
    const work = (lock) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
      assert.ok(!lock.held);
    };
    await fails(client.withLock("a", work, { lease: 1000 }), "lock_lost");
  });

  it("a lock that is not renewed aborts its signal", async (t) => {
    const hold = [{ reply: "hold", token: "1", left_ms: 1800 }];
    const client = await scripted(t, { hold, lock_renew: [] });
    const work = (lock) => once(lock.signal, "abort");
    await fails(client.withLock("a", work, { lease: 2000 }), "lock_lost");
  });
});
