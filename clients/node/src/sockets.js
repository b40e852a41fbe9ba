// Where this process can find the control socket of a node.
"use strict";

const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");

/**
 * The path that a node reports, and then the sockets of its name in the folders that the program
 * searches. They differ if the node's folder is mounted at another path, as between containers.
 * @param {string} reported @param {string} [name]
 */
function socketPaths(reported, name) {
  if (process.platform === "win32") return [reported];
  const file = name && !name.includes("/") ? `${name}.sock` : path.basename(reported);
  const found = folders().map((folder) => path.resolve(folder, file));
  return [...new Set([reported, ...found.filter((socket) => fs.existsSync(socket))])];
}

/** The folder of this login, those that all logins of the user share, and the last resort. */
function folders() {
  const { XDG_RUNTIME_DIR, XDG_DATA_HOME = "" } = process.env;
  const native = process.platform === "darwin" ? "Library/Application Support" : ".local/share";
  const data = [XDG_DATA_HOME, path.join(home(), native)].filter((it) => path.isAbsolute(it));
  return [
    path.join(XDG_RUNTIME_DIR || `/run/user/${process.getuid?.()}`, "rs2p"),
    ...data.map((folder) => path.join(folder, "rs2p/run")),
    ...(data.length > 0 ? [] : [path.join(os.tmpdir(), "rs2p")]),
  ].filter((folder) => !isForeign(folder));
}

/**
 * Whether another user has taken this name in a place that all users share, such as /tmp.
 * @param {string} folder
 */
function isForeign(folder) {
  const stickyAndWritable = 0o1002;
  try {
    const isShared =
      (fs.statSync(path.dirname(folder)).mode & stickyAndWritable) === stickyAndWritable;
    return isShared && fs.lstatSync(folder).uid !== process.geteuid?.();
  } catch {
    return false;
  }
}

/** The user of a container often has no home. */
function home() {
  try {
    return os.homedir();
  } catch {
    return "";
  }
}

exports.socketPaths = socketPaths;
