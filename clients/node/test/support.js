"use strict";

const fs = require("node:fs");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");

/** The bound of every wait. Only a failing test reaches it. */
const LONG = 120_000;

// Not in TMPDIR, which can be too long for the path of a socket.
const home = fs.mkdtempSync("/tmp/rs2p-node-");
for (const name of ["HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR"]) process.env[name] = home;
process.on("exit", () => fs.rmSync(home, { recursive: true, force: true, maxRetries: 5 }));

/** Polls until the condition holds. An exception counts as "not yet". */
async function until(condition) {
  let cause;
  for (const end = performance.now() + LONG; performance.now() < end; await sleep(40)) {
    try {
      if (await condition()) return;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`timed out: ${condition}`, { cause });
}

let networks = 0;

/** A name that no other test has, in case a node dials a port that was reused. */
const unique = () => `n${process.pid}x${networks++}`;

/** Starts a node on loopback that ends with the test. */
async function start(t, layer, options) {
  const node = await layer({
    listen: "127.0.0.1:0",
    subnet: (t.subnet ??= unique()),
    timeout: LONG,
    onWarning() {},
    ...options,
  });
  t.after(() => node.close());
  return node;
}

/** Writes a shell script that stands in for the program. */
function script(text) {
  const file = path.join(home, unique());
  fs.writeFileSync(file, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return file;
}

module.exports = { LONG, home, until, unique, start, script };
