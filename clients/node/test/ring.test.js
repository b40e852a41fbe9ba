// A consistent ring by URL over TLS, whose members die.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const rs2p = require("rs2p");
const { LONG, home, until, unique } = require("./support.js");

const fails = (promise, kind, rest) => assert.rejects(promise, { kind, ...rest });
const [TOKEN, READER] = ["0123456789abcdef", "fedcba9876543210"];
const tokenFile = `${home}/token`;
const lease = 10 * LONG;

/** A self-signed certificate as a plain `openssl req -x509` writes it. Returns its path. */
function certificate(name, ...extensions) {
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=rs2p".split(" ");
  const files = ["-keyout", `${home}/${name}.key`, "-out", `${home}/${name}`];
  execFileSync("openssl", ["req", "-x509", ...key, ...extensions, ...files], { stdio: "ignore" });
  return `${home}/${name}`;
}

/** Starts a node with HTTPS. Without `options.http`, the system chooses the port. */
async function member(layer, cert, options) {
  const tls = { httpToken: tokenFile, httpCert: cert, httpKey: `${cert}.key` };
  const all = { listen: "127.0.0.1:0", http: "127.0.0.1:0", timeout: LONG, ...tls, ...options };
  const node = await layer({ ...all, onWarning() {} });
  const url = (await node.status()).http;
  return { node, url, options: { ...all, listen: node.address, http: new URL(url).host } };
}

const isReady = async ({ node }) => (await node.command("health")).ready;

before(() =>
  fs.writeFileSync(tokenFile, `# all\n${TOKEN} no-backup\n${READER} read-only\n`, { mode: 0o600 }),
);

describe("a ring by URL", { timeout: 10 * LONG }, () => {
  const members = [];
  let ca;

  async function attach(t, options) {
    const urls = members.map((it) => it.url);
    const all = { tokenFile, ca, timeout: LONG, program: `${home}/absent`, onWarning() {} };
    const client = await rs2p.attach(urls, { ...all, ...options });
    t.after(() => client.close());
    return client;
  }

  /** Kills the member that a client uses, runs `meanwhile`, and starts the member again. */
  async function withoutMemberOf(client, meanwhile) {
    const victim = members.find((it) => it.node.id === client.id);
    process.kill(victim.node.pid, "SIGKILL");
    await until(() => victim.node.flush().catch(() => true));
    await victim.node.close();
    try {
      await meanwhile();
    } finally {
      victim.node = await rs2p.chord({ ...victim.options, onWarning() {} });
      await untilWhole();
    }
  }

  const untilWhole = () =>
    until(async () => {
      const all = await Promise.all(members.map(({ node }) => node.status()));
      const isWhole = all.every(
        ({ chord }) => chord.serves && chord.replicas.length === members.length,
      );
      return isWhole && (await Promise.all(members.map(isReady))).every(Boolean);
    });

  before(async () => {
    ca = certificate("ring", "-addext", "subjectAltName=IP:127.0.0.1");
    const ring = { subnet: unique(), args: ["--timeout=2m"] };
    for (let n = 0; n < 3; n++) {
      const connect = members[0]?.node.address;
      members.push(await member(rs2p.chord, ca, { ...ring, name: unique(), connect }));
      await untilWhole();
    }
  });

  after(() => Promise.allSettled(members.map(({ node }) => node.close())));

  it("checks token, certificate and rights", async (t) => {
    await fails(attach(t, { tokenFile: undefined, token: "x".repeat(16) }), "usage");
    await fails(attach(t, { ca: certificate("other") }), "failed", {
      message: /no secure connection/,
    });
    await fails(attach(t, { ca: undefined }), "failed", { message: /`ca`/ });
    const reader = await attach(t, {
      tokenFile: undefined,
      token: READER,
      ca: fs.readFileSync(ca),
    });
    assert.equal(await reader.get("absent"), undefined);
    await fails(reader.set("a", 1), "usage", { outcomeUnknown: false });
  });

  it("outlives the member of a client, with its counter, lock, registration and watch", async (t) => {
    const client = await attach(t);
    await client.update({ "settings/changed": 1, "settings/deleted": Buffer.from([0]) });
    const watch = await client.watch("settings/", { reconnect: true });
    const registration = await client.register("me", 1, { expire: lease });
    const lock = await client.lock("leader", { lease });
    const count = { acknowledged: 0, unknown: 0 };
    const increment = () =>
      client.increment("n").then(
        () => count.acknowledged++,
        (error) => (count.unknown += Number(error.outcomeUnknown)),
      );
    const running = Promise.all(Array.from({ length: 50 }, increment));
    const first = client.id;
    await withoutMemberOf(client, async () => {
      const other = await attach(t);
      await until(() => other.set("settings/changed", 2).then(() => true));
      await until(() => other.delete("settings/deleted").then(() => true));
      await Promise.all([running, increment()]);
      assert.notEqual(client.id, first);
      const total = await client.get("n");
      assert.ok(total >= count.acknowledged && total <= count.acknowledged + count.unknown);

      const changes = new Map();
      while (changes.size < 2) {
        const { key, value } = (await watch.next()).value;
        if (key) changes.set(key, value);
      }
      assert.deepEqual(Object.fromEntries(changes), {
        "settings/changed": 2,
        "settings/deleted": undefined,
      });

      await fails(other.lock("leader", { wait: 0 }), "conflict");
      await lock.release();
      assert.ok(await other.withLock("leader", (it) => it.token > lock.token, { lease, wait: 0 }));
      assert.equal(await other.get("me"), 1);
      await registration.close();
      assert.equal(await other.get("me"), undefined);
    });
  });

  it("renews a lock through another member", async (t) => {
    const client = await attach(t);
    const lock = await client.lock("renewed", { lease: 60_000 });
    await withoutMemberOf(client, async () => {
      const end = performance.now() + lock.remaining;
      await until(() => !lock.held || performance.now() + lock.remaining > end + 1000);
      await lock.release();
    });
  });

  it("runs the example service", async (t) => {
    const client = await attach(t);
    const urls = members.map((it) => it.url).join();
    const env = {
      RS2P_NODE: urls,
      RS2P_TOKEN_FILE: tokenFile,
      RS2P_CA: ca,
      PORT: "0",
      LEASE: `${lease / 1000}`,
    };
    const service = spawn(process.execPath, [`${__dirname}/../examples/service.js`], { env });
    t.after(() => service.kill("SIGKILL"));
    const [line] = await once(service.stdout, "data");
    const id = `node-${service.pid}`;
    assert.match(`${line}`, new RegExp(`^leader ${id} \\d+ \\d+\n`));
    // The service registers and leads side by side.
    await until(async () => (await client.keys("services/")).length > 0);
    const { port } = await client.get(`services/${id}`);
    const ask = async (path, method) =>
      (await fetch(`http://127.0.0.1:${port}/${path}`, { method })).json();
    assert.deepEqual(await ask("services"), { services: [id] });
    assert.deepEqual(await ask("visits", "POST"), { visits: 1 });
    await client.set("settings/colour", "green");
    await until(async () => (await ask("settings")).settings.colour === "green");
    service.kill("SIGTERM");
    assert.deepEqual(await once(service, "exit"), [0, null]);
    assert.deepEqual(await client.keys("services/"), []);
    await client.withLock("leader", () => {}, { lease, wait: 0 });
  });
});

it("an expired certificate needs a renewal, and no other name", { timeout: LONG }, async (t) => {
  const ca = certificate("expired");
  const options = ["-in", ca, "-signkey", `${ca}.key`, "-days", "-1"];
  fs.writeFileSync(ca, execFileSync("openssl", ["x509", ...options], { stdio: "pipe" }));
  const { node, url } = await member(rs2p.sync, ca, { subnet: unique() });
  t.after(() => node.close());
  await assert.rejects(rs2p.attach(url, { token: TOKEN, ca }), /expired\..* Renew the certificate/);
});

it("a dictionary by URL can have a certificate without names", { timeout: LONG }, async (t) => {
  const ca = certificate("plain");
  const { node, url } = await member(rs2p.sync, ca, { subnet: unique() });
  t.after(() => node.close());
  const client = await rs2p.attach(url, { token: TOKEN, ca, timeout: LONG });
  t.after(() => client.close());
  await client.set("a", Buffer.alloc(300_000, 10));
  assert.deepEqual(await client.get("a"), Buffer.alloc(300_000, 10));
  assert.equal((await client.command("len")).len, 1);
  await fails(client.command("hold", "job", "10s"), "usage");
});
