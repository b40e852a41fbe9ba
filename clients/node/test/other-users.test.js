// What the client does about the other users of its machine.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { it } = require("node:test");
const { socketPaths } = require("../src/sockets.js");

const skip = process.platform === "win32";

it("ignores a socket folder of another user in a shared place", { skip }, (t) => {
  const shared = fs.mkdtempSync(path.join(os.tmpdir(), "rs2p-"));
  t.after(() => fs.rmSync(shared, { recursive: true }));
  fs.chmodSync(shared, 0o1777);
  const socket = path.join(shared, "rs2p/a.sock");
  fs.mkdirSync(path.dirname(socket));
  fs.writeFileSync(socket, "");
  process.env.XDG_RUNTIME_DIR = shared;
  assert.ok(socketPaths("/absent/a.sock").includes(socket));
  t.mock.method(process, "geteuid", () => process.getuid() + 1);
  assert.ok(!socketPaths("/absent/a.sock").includes(socket));
});
