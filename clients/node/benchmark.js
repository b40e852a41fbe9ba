// Compares the CPU time of a 100-byte read with that of ioredis and Redis, on Linux.
//
//   npm install --no-save ioredis
//   node benchmark.js [PATH OF redis-server]
//
// Both use a Unix socket. A figure counts client and server, and is the median of alternating rounds.
// It is for one read, also where 100 run concurrently. Use a release build of rs2p.
"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const rs2p = require("rs2p");

const ROUNDS = Number(process.env.ROUNDS ?? 7);
const READS = 5000;
const VALUES = { text: randomBytes(50).toString("hex"), bytes: randomBytes(100) };

/**
 * @typedef {object} Subject
 * @property {string} name
 * @property {number} pid Of the server.
 * @property {(key: string, value: string | Buffer) => Promise<unknown>} set
 * @property {(key: string) => Promise<unknown>} get
 * @property {() => Promise<unknown>} close
 */

/** The microseconds that all threads of a process have run. @param {number} pid */
function cpuTime(pid) {
  const read = (/** @type {string} */ thread) =>
    Number.parseInt(fs.readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"));
  return fs.readdirSync(`/proc/${pid}/task`).reduce((sum, it) => sum + read(it), 0) / 1000;
}

/** Microseconds per read. @param {Subject} subject @param {string} key @param {number} concurrency */
async function measure({ pid, get }, key, concurrency) {
  const [serverBefore, clientBefore] = [cpuTime(pid), process.cpuUsage()];
  for (let done = 0; done < READS; done += concurrency) {
    if (concurrency === 1) await get(key);
    else await Promise.all(Array.from({ length: concurrency }, () => get(key)));
  }
  const { user, system } = process.cpuUsage(clientBefore);
  const [client, server] = [(user + system) / READS, (cpuTime(pid) - serverBefore) / READS];
  return { total: client + server, client, server };
}

/** @param {string} home @returns {Promise<Subject>} */
async function startRedis(home) {
  // @ts-ignore: only this benchmark needs the package, so it is not installed with the tools.
  const [Redis, { version }] = [require("ioredis"), require("ioredis/package.json")];
  const path = `${home}/redis.sock`;
  const args = ["--port", "0", "--unixsocket", path, "--save", "", "--dir", home];
  const server = spawn(process.argv[2] ?? "redis-server", args, { stdio: "ignore" });
  process.on("exit", () => server.kill());
  await once(server, "spawn");
  for (let tries = 0; !fs.existsSync(path); await sleep(100))
    assert.ok(tries++ < 300, "Redis has not started");
  const client = new Redis(path);
  return {
    name: `ioredis ${version}`,
    pid: server.pid ?? 0,
    set: (key, value) => client.set(key, value),
    get: (key) => (key === "bytes" ? client.getBuffer(key) : client.get(key)),
    close: () => client.quit().then(() => server.kill()),
  };
}

/** @param {"sync" | "chord"} layer @returns {Promise<Subject>} */
async function startNode(layer) {
  const node = await rs2p[layer]({ listen: "127.0.0.1:0" });
  return {
    name: `rs2p.${layer}`,
    pid: node.pid ?? 0,
    set: (key, value) => node.set(key, value),
    get: (key) => node.get(key),
    close: () => node.close(),
  };
}

async function main() {
  const home = fs.mkdtempSync("/tmp/rs2p-node-");
  process.on("exit", () => fs.rmSync(home, { recursive: true, force: true }));
  Object.assign(process.env, { XDG_DATA_HOME: home, XDG_RUNTIME_DIR: home });
  const subjects = [await startRedis(home), await startNode("sync"), await startNode("chord")];
  for (const [key, value] of Object.entries(VALUES)) {
    for (const subject of subjects) {
      await subject.set(key, value);
      assert.deepEqual(await subject.get(key), value);
    }
    for (const concurrency of [1, 100]) {
      console.log(`${key}, ${concurrency} at a time`);
      const rounds = [];
      for (let round = 0; round < ROUNDS; round++) {
        for (const it of subjects) rounds.push({ it, ...(await measure(it, key, concurrency)) });
      }
      for (const subject of subjects) {
        const own = rounds.filter(({ it }) => it === subject).sort((a, b) => a.total - b.total);
        const { total, client, server } = own[own.length >> 1] ?? assert.fail("no rounds");
        const parts = `client ${client.toFixed(1)}, server ${server.toFixed(1)}`;
        console.log(
          `  ${subject.name.padEnd(16)} ${total.toFixed(1).padStart(6)} us per read: ${parts}`,
        );
      }
    }
  }
  for (const subject of subjects) await subject.close();
}

main();
