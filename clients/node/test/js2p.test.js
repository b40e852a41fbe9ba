// Runs the unchanged network tests of an installed js2p against `rs2p/js2p`.
//
// Those tests use fixed ports and fixed waits. Here each port stands for a free one, and
// `setTimeout` waits until the test's network is idle, so that load cannot fail them.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { createRequire } = require("node:module");
const path = require("node:path");
const { describe, it } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { isDeepStrictEqual } = require("node:util");
const vm = require("node:vm");
const js2p = require("rs2p/js2p");
const { allow } = require("../src/error.js");
const { LONG, until, unique } = require("./support.js");

assert.ok(process.env.RS2P_INTEROP_PEERS, "set RS2P_INTEROP_PEERS: see README.md");
const TESTS = path.resolve(process.env.RS2P_INTEROP_PEERS, "js/node_modules/js2p/js_src/test");

/** The sockets of one test, and what is in flight between them. */
class Network {
  name = unique();
  sockets = new Map();
  connected = new Set();
  written = new Set();
  calls = 0;
  undelivered = 0;
  isOver = false;

  constructor(fail) {
    this.fail = fail;
  }

  observe(Socket) {
    const network = this;
    const args = Socket === js2p.ChordSocket ? ["--timeout=2m"] : [];
    return class extends Socket {
      constructor(host, port, { subnet, encryption }, ...rest) {
        super(
          host,
          0,
          new js2p.Protocol(network.name + subnet, encryption, { timeout: LONG, args }),
          ...rest,
        );
        this.listening = this.addr;
        this.addr = [host, port];
        network.sockets.set(port, this);
        this.on("error", network.fail);
        this.register_handler(() => void network.undelivered--);
        this.run((node) => {
          spy(node, "send", () => (network.undelivered += network.sockets.size - 1));
          spy(node, "sendTo", () => network.undelivered++);
          if (node.set) spy(node, "set", (key) => network.written.add(`${key}`));
        });
      }

      connect(_, port) {
        const other = network.sockets.get(port);
        return this.run(async () => {
          await other.ready;
          if (await super.connect(...other.listening)) network.connected.add(this).add(other);
          else assert.equal(this.status[0].kind, "other_network");
        });
      }

      run(action) {
        const result = super.run(action);
        network.calls++;
        result
          .catch(allow("other_network"))
          .catch(network.fail)
          .finally(() => network.calls--);
        return result;
      }
    };
  }

  async isIdle() {
    const isQuiet = () => this.calls === 0 && this.undelivered === 0;
    const sockets = [...this.connected];
    if (!isQuiet() || sockets.some((it) => it.routing_table.size < sockets.length - 1))
      return false;
    const views = await Promise.all(sockets.map((socket) => this.view(socket)));
    return views.every((view) => isDeepStrictEqual(view, views[0])) && isQuiet();
  }

  /** What all sockets have to agree on. Throws while a socket is catching up. */
  async view(socket) {
    if (!socket.set) return null;
    const node = await socket.ready;
    const { chord } = await node.status();
    if (chord) assert.ok(chord.serves && chord.replicas.length === this.sockets.size);
    const entries = new Map(await node.entries());
    const asText = ([key, value]) => [`${key}`, value];
    if (!chord) assert.deepEqual(new Map(Array.from(socket.items(), asText)), entries);
    for (const key of this.written) assert.ok(entries.has(key));
    return [chord?.ring_id, entries];
  }

  setTimeout(callback) {
    sleep(40)
      .then(() => until(() => this.isOver || this.isIdle()))
      .then(() => this.isOver || callback())
      .catch(this.fail);
  }

  close() {
    this.isOver = true;
    return Promise.all([...this.sockets.values()].map((socket) => socket.close()));
  }
}

function spy(object, name, notice) {
  const method = object[name].bind(object);
  object[name] = (...args) => (notice(...args), method(...args));
}

/** Evaluates a file of js2p, and returns its tests by name. */
function load(layer, network) {
  const file = path.join(TESTS, `test_${layer}.js`);
  const modules = {
    "../base.js": js2p.base,
    "../mesh.js": { MeshSocket: network.observe(js2p.mesh.MeshSocket) },
    "../sync.js": { SyncSocket: network.observe(js2p.sync.SyncSocket) },
    "../chord.js": { ChordSocket: network.observe(js2p.chord.ChordSocket) },
  };
  const tests = new Map();
  const scope = {
    require: (name) => (name.startsWith(".") ? modules[name] : createRequire(file)(name)),
    describe: (_, body) => body(),
    it: (name, body) => tests.set(name, body),
    setTimeout: (callback) => network.setTimeout(callback),
  };
  vm.compileFunction(fs.readFileSync(file, "utf8"), Object.keys(scope), { filename: file })(
    ...Object.values(scope),
  );
  return tests;
}

describe("js2p", { concurrency: 6, timeout: 4 * LONG }, () => {
  for (const [layer, count] of Object.entries({ chord: 6, sync: 9, mesh: 15 })) {
    const names = [...load(layer, new Network()).keys()];
    assert.equal(names.length, count);
    for (const name of names) {
      it(`${layer} ${name}`, (t) =>
        new Promise((resolve, reject) => {
          const network = new Network(reject);
          t.after(() => network.close());
          // The chord tests share a counter, and would pass unchecked after the first one.
          const test = load(layer, network).get(name);
          test.call({ timeout() {} }, (error) => (error ? reject(error) : resolve()));
        }));
    }
  }
});
