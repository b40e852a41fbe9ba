// What applications need of a local node: counters, expiry, registered keys, many locks, restarts.
"use strict";

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { describe, it } = require("node:test");
const { promisify } = require("node:util");
const rs2p = require("rs2p");
const { LONG, home, until, unique, start } = require("./support.js");

const suite = { concurrency: 3, timeout: 4 * LONG };
const fails = (promise, kind, rest) => assert.rejects(promise, { kind, ...rest });
const lease = 10 * LONG;
const many = (count, make) => Promise.all(Array.from({ length: count }, (_, n) => make(n)));

async function open(t, layer, options) {
  const args = layer === rs2p.chord ? ["--timeout=2m"] : [];
  const node = await start(t, layer, { name: unique(), memory: true, args, ...options });
  await until(async () => (await node.size()) >= 0);
  return node;
}

async function attach(t, name) {
  const client = await rs2p.attach(name, { timeout: LONG, onWarning() {} });
  t.after(() => client.close());
  return client;
}

/** Runs a program that uses the client, and returns its output. */
const run = (code, env) =>
  promisify(execFile)(
    process.execPath,
    ["-e", `const rs2p = require("rs2p"); (async () => { ${code} })()`],
    {
      cwd: __dirname,
      env: { ...process.env, ...env },
    },
  );

for (const layer of [rs2p.sync, rs2p.chord]) {
  describe(layer.name, suite, () => {
    it("runs unawaited calls in their order", async (t) => {
      const node = await open(t, layer);
      await many(100, (n) => {
        const value = n % 2 ? Buffer.from([n, 10]) : n;
        const calls = [node.set("a", value), node.get("a"), node.delete("a"), node.keys()];
        return Promise.all(calls).then((it) => assert.deepEqual(it, [undefined, value, true, []]));
      });
    });

    it("reads and renews the time to live, and reads several keys", async (t) => {
      const node = await open(t, layer);
      const bytes = Buffer.from([255]);
      await node.update(
        [
          ["a", new Map([[1, 2]])],
          [bytes, bytes],
        ],
        { expire: lease },
      );
      await node.set("b", 2);
      const values = await node.getMany(["b", "absent", bytes, "a"]);
      assert.deepEqual(
        [...values],
        [
          ["b", 2],
          [bytes, bytes],
          ["a", new Map([[1, 2]])],
        ],
      );
      assert.deepEqual(await node.getMany([]), new Map());
      assert.deepEqual([await node.size(), await node.size("b")], [3, 1]);
      const left = await node.ttl("a");
      assert.ok(left > LONG && left <= lease + 1000, `${left}`);
      await fails(node.ttl("absent"), "not_found");
      assert.deepEqual([await node.touch("a", null), await node.ttl("a")], [true, null]);
      assert.deepEqual(
        [await node.touch("b", 1000), await node.touch("absent", 1000)],
        [true, false],
      );
      await until(async () => !(await node.has("b")));
      assert.ok(await node.has("a"));
    });

    it("keeps a registered key until its holder ends", async (t) => {
      const node = await open(t, layer);
      const holder = await attach(t, node.name);
      const first = await holder.register("a", { port: 1 }, { expire: lease });
      await holder.register("b", 1, { expire: lease });
      assert.deepEqual(await node.entries(), [
        ["a", { port: 1 }],
        ["b", 1],
      ]);
      await first.close();
      assert.deepEqual(await node.keys(), ["b"]);
      await holder.close();
      assert.deepEqual(await node.keys(), []);
      await run(`const node = await rs2p.attach("${node.name}", { timeout: ${LONG} });
        await node.register("c", 1, { expire: 3000 });
        process.exit();`);
      await until(async () => !(await node.has("c")));
    });
  });
}

describe("locks", suite, () => {
  it("serves 300 waiters for a lock, and frees the 1,000 locks of a closed client", async (t) => {
    const node = await open(t, rs2p.chord);
    const work = async () => node.set("count", ((await node.get("count")) ?? 0) + 1);
    await many(300, () => node.withLock("job", work, { lease }));
    assert.equal(await node.get("count"), 300);
    const client = await attach(t, node.name);
    const locks = await many(1000, (n) => client.lock(`${n}`, { lease }));
    await client.close();
    assert.ok(locks.every((lock) => !lock.held && lock.signal.aborted));
    for (const key of ["0", "999"]) await node.withLock(key, () => {}, { lease, wait: 0 });
  });
});

describe("a local node", suite, () => {
  it("counts, if it is a ring", async (t) => {
    const node = await open(t, rs2p.chord);
    const sums = await many(100, () => node.increment("n"));
    assert.equal(new Set(sums).size, 100);
    assert.equal(await node.increment("n", -101, { expire: lease }), -1);
    assert.ok((await node.ttl("n")) > 0);
    assert.equal(await node.increment("n", 2n ** 60n), 2n ** 60n - 1n);
    await node.set("text", "a");
    await fails(node.increment("text"), "failed", { outcomeUnknown: false });
    await fails((await open(t, rs2p.sync)).increment("n"), "unsupported");
  });

  it("gives `command` and `events` the forms of the JSON interface", async (t) => {
    const node = await open(t, rs2p.sync);
    const events = await node.events();
    await node.set("a", Buffer.from([0, 255]));
    assert.deepEqual(await node.command("get", "a"), {
      reply: "get",
      key: "a",
      value: { bin: "00ff" },
    });
    const { value: event } = await events.next();
    assert.deepEqual(
      [event.value, "call" in event, "bytes" in event],
      [{ bin: "00ff" }, false, false],
    );
  });

  it("keeps a message while many keys change", async (t) => {
    const node = await open(t, rs2p.sync);
    const peer = await open(t, rs2p.sync, { connect: node.address });
    const inbox = await node.messages();
    await peer.sendTo(node.id, "hello");
    await node.update(Array.from({ length: 6000 }, (_, n) => [`${n}`, n]));
    assert.deepEqual((await inbox.next()).value.packets, ["hello"]);
  });

  it("serves its clients after a restart in the same network, but not in another", async (t) => {
    const seed = await open(t, rs2p.sync);
    await seed.update({ kept: 1, changed: 1, deleted: 1 });
    const options = { name: unique(), connect: seed.address };
    let node = await open(t, rs2p.sync, options);
    const client = await attach(t, node.name);
    const watch = await client.watch("", { current: true, reconnect: true });
    while ((await watch.next()).value.event !== "caught_up");
    await node.close();
    await Promise.all([seed.set("changed", 2), seed.delete("deleted")]);
    node = await open(t, rs2p.sync, options);
    const changes = [];
    while (changes.length < 2) {
      const { event, key, value } = (await watch.next()).value;
      if (key) changes.push([event, key, value]);
    }
    assert.deepEqual(changes, [
      ["update", "changed", 2],
      ["delete", "deleted", undefined],
    ]);
    assert.deepEqual([await client.get("kept"), client.id], [1, node.id]);
    await node.close();
    await open(t, rs2p.sync, { name: node.name, subnet: unique() });
    await until(() => client.get("kept").catch((error) => error.kind === "other_network"));
    const read = async () => {
      for await (const { event } of watch) assert.match(event, /stale|resumed/);
    };
    await fails(read(), "other_network");
  });

  it("keeps the ring's lock of an attached client through a restart", async (t) => {
    const options = { name: unique(), memory: false };
    const node = await open(t, rs2p.chord, options);
    const client = await attach(t, node.name);
    const [own, lock] = [await node.lock("own", { lease }), await client.lock("job", { lease })];
    process.kill(node.pid, "SIGKILL");
    await until(() => own.signal.aborted);
    const next = await open(t, rs2p.chord, options);
    await fails(next.lock("job", { wait: 0 }), "conflict");
    assert.ok(lock.held);
    await lock.release();
    await next.withLock("job", () => {}, { lease, wait: 0 });
  });

  it("takes locks with it if it has no store, and the registrations of its owner", async (t) => {
    const node = await open(t, rs2p.chord);
    const lock = await (await attach(t, node.name)).lock("job", { lease });
    const registration = await node.register("me", 1, { expire: lease });
    process.kill(node.pid, "SIGKILL");
    await until(() => lock.signal.aborted && registration.signal.aborted);
    await fails(lock.release(), "lock_lost");
  });

  it("is named as crashed, also by `close` if no call has failed", async (t) => {
    for (const isUsed of [true, false]) {
      const warnings = [];
      const node = await open(t, rs2p.sync, { onWarning: (text) => warnings.push(text) });
      process.kill(node.pid, "SIGKILL");
      await until(() => warnings.some((text) => text.includes("SIGKILL")));
      const crash = { message: /crashed.*SIGKILL/ };
      if (isUsed) await until(() => fails(node.get("a"), "unreachable", crash).then(() => true));
      else await fails(node.close(), "unreachable", crash);
    }
  });

  it("is started again after a crash, with `restart`", async (t) => {
    const node = await open(t, rs2p.sync, { memory: false, restart: true });
    await node.set("a", 1);
    const { pid } = node;
    process.kill(pid, "SIGKILL");
    await until(async () => node.pid !== pid && (await node.get("a")) === 1);
  });

  it("prints its warnings", async (t) => {
    const server = net.createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    const connect = `127.0.0.1:${server.address().port}`;
    const { stderr } = await run(`
      const warned = require("node:events").once(process, "warning");
      const node = await rs2p.sync({ listen: "127.0.0.1:0", connect: "${connect}", timeout: ${LONG} });
      await warned;
      await node.close().catch(() => {});`);
    assert.match(stderr, /Rs2pWarning: /);
  });

  it("can have a socket with a long path", async () => {
    const folder = `${home}/${"d".repeat(110)}`;
    fs.mkdirSync(folder, { mode: 0o700 });
    const code = `const node = await rs2p.sync({ listen: "127.0.0.1:0", timeout: ${LONG} });
      await Promise.all([node.set("a", 1), node.set("a", 2)]);
      console.log(await node.get("a"), (await node.status()).socket.length > 110);
      await node.close();`;
    assert.equal((await run(code, { XDG_RUNTIME_DIR: folder })).stdout, "2 true\n");
  });
});
