// One URL leads to the control socket of a local node, and never to that of another node.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { it } = require("node:test");
const rs2p = require("rs2p");
const { isListener } = require("../src/endpoint.js");
const { ScriptedNode, TOKEN } = require("./scripted.js");
const { LONG, home, script, start } = require("./support.js");

const tokenFile = (process.env.RS2P_TOKEN_FILE = `${home}/token`);
fs.writeFileSync(tokenFile, TOKEN, { mode: 0o600 });

async function attach(t, target, options) {
  const client = await rs2p.attach(target, { timeout: LONG, onWarning() {}, ...options });
  t.after(() => client.close());
  return client;
}

it("one URL of a local node gives all commands, in order", { timeout: LONG }, async (t) => {
  const node = await start(t, rs2p.sync, { http: "127.0.0.1:0", httpToken: tokenFile });
  const peer = await start(t, rs2p.sync);
  const [inbox, { http }] = [await peer.messages(), await node.status()];
  const client = await attach(t, http, { program: `${home}/absent` });
  assert.equal(await client.connect(peer.address), peer.id);
  const calls = [client.set("a", 1), client.set("b", 2), client.keys(), client.send("hello")];
  assert.deepEqual((await Promise.all(calls))[2], ["a", "b"]);
  assert.equal((await inbox.next()).value.sender, node.id);
  for (const byUrl of [await attach(t, [http]), await attach(t, http, { tokenFile })])
    await assert.rejects(byUrl.send("hello"), { kind: "usage" });
});

it("tokens and URLs count in the forms that the program takes", { timeout: LONG }, async (t) => {
  const node = await start(t, rs2p.sync, { http: "127.0.0.1:0", httpToken: tokenFile });
  const [{ http }, line, wide] = [await node.status(), `${TOKEN} no-backup\r\n`, `${home}/wide`];
  assert.equal((await attach(t, http, { token: line })).id, node.id);
  const little = Buffer.from(`\ufeff${line}`, "utf16le");
  for (const bytes of [little, Buffer.from(little).swap16()]) {
    fs.writeFileSync(wide, bytes);
    assert.equal((await attach(t, `${http}/, `, { tokenFile: wide })).id, node.id);
  }
  for (const text of [`# B\xfcro\n${line}`, `# a\r${TOKEN}\r`, `${TOKEN}\n\0`]) {
    fs.writeFileSync(wide, text, "latin1");
    assert.equal((await attach(t, http, { tokenFile: wide })).id, node.id);
  }
  for (const [bytes, message] of [
    [little.subarray(2), /line 1: .* without a byte order mark/],
    [Buffer.from(`\n${TOKEN}\xa0`, "latin1"), /line 2: .* not UTF-8/],
    [little.subarray(0, 9), /line 1: .* damaged/],
  ]) {
    fs.writeFileSync(wide, bytes);
    await assert.rejects(attach(t, http, { tokenFile: wide }), { kind: "usage", message });
  }
});

it("a node without a socket here is used by URL", { timeout: LONG }, async (t) => {
  const local = await start(t, rs2p.sync);
  const { socket } = await local.status();
  async function isUsedByUrl(hello, socket, http) {
    const node = await ScriptedNode.remote(t, hello);
    node.answers.status = () => ({
      reply: "status",
      id: node.hello.id,
      socket,
      http: http ?? node.url,
    });
    node.answers.get = () => ({ reply: "get", value: "remote" });
    assert.equal(await (await attach(t, node.url)).get("a"), "remote");
  }
  for (const path of [socket, `${home}/absent.sock`, null]) await isUsedByUrl({}, path);
  // The URL is that of a balancer.
  await isUsedByUrl({ id: local.id }, socket, "http://127.0.0.1:1");
  t.mock.method(process, "geteuid", () => process.getuid() + 1);
  await isUsedByUrl({ id: local.id }, socket);
});

it("only the address of a listener counts as its own", async () => {
  for (const [given, own, expected] of [
    ["localhost:1/", "127.0.0.1:1", true],
    ["127.0.0.2:1", "0.0.0.0:1", true],
    ["[::1]:1", "[::1]:1", true],
    ["127.0.0.2:1", "127.0.0.1:1", false],
    ["127.0.0.1:2", "0.0.0.0:1", false],
    ["127.0.0.1:1/ring", "127.0.0.1:1", false],
  ])
    assert.equal(await isListener(`http://${given}`, `http://${own}`), expected, given);
});

for (const [variable, below] of [
  ["XDG_RUNTIME_DIR", "rs2p"],
  ["XDG_DATA_HOME", "rs2p/run"],
])
  it(`a node is found whose folder is mounted in ${variable}`, { timeout: LONG }, async (t) => {
    const node = await start(t, rs2p.sync, { name: "app", memory: true });
    const other = await start(t, rs2p.sync);
    await node.set("a", 1);
    const mount = fs.mkdtempSync(`${home}/mount`);
    fs.mkdirSync(`${mount}/${below}`, { recursive: true, mode: 0o700 });
    for (const file of ["app.sock", "app.lock"])
      fs.linkSync(`${home}/rs2p/${file}`, `${mount}/${below}/${file}`);
    const use = (folder) => (process.env.XDG_RUNTIME_DIR = process.env.XDG_DATA_HOME = folder);
    t.after(() => use(home));
    use(`${home}/absent`);
    process.env[variable] = mount;

    // A mount needs privileges, so this changes the path that the node reports instead.
    const reporting = (socket) => ({
      program: script(`"${process.env.RS2P_BIN}" "$@" | sed 's|${home}/rs2p/app.sock|${socket}|'`),
    });
    const absent = reporting(`${home}/absent/app.sock`);
    for (const name of ["app", undefined])
      assert.equal(await (await attach(t, name, absent)).get("a"), 1);
    const taken = reporting((await other.status()).socket);
    assert.equal(await (await attach(t, "app", taken)).get("a"), 1);
  });
