// The start of a client, in Node.js and in browsers.
"use strict";

const { Rs2pError } = require("./error.js");
const { checkTimeout } = require("./options.js");
const { emitWarning } = require("./platform.js");

/** @import { Mesh } from "./mesh.js" */

/**
 * @typedef {object} ClientOptions
 * @property {string} [program] The path of `rs2p`; by default `RS2P_BIN`, that of the package, or that on `PATH`.
 * @property {number} [timeout] Milliseconds after which a node without a sign of life counts as
 *   `unresponsive`; 15,000 by default. It does not limit a slow command of a working node.
 *   By URL, it also limits how long a call looks for a member.
 * @property {boolean} [ordered] Whether reads, writes and sends run in the order of their calls;
 *   consecutive reads overlap. By default they do, except by URL. Calls for one key always do.
 * @property {(text: string) => void} [onWarning] Receives the warnings of the node, instead of
 *   `process.emitWarning`.
 */

/** Tries each endpoint once. @template {Mesh} T @param {T} node */
async function connected(node) {
  try {
    await node["control"].ask({ words: ["id"], patience: 0 });
    return node;
  } catch (error) {
    await node.close();
    throw error;
  }
}

/** @param {ClientOptions} options */
function settings({ timeout = TIMEOUT, ordered, onWarning = emitWarning }) {
  checkTimeout(timeout);
  if (typeof onWarning !== "function") throw new Rs2pError("usage", "`onWarning` is a function");
  // An exception of the application must not end the connection whose line is being read.
  const warn = (/** @type {string} */ text) => queueMicrotask(() => onWarning(text));
  return { timeout, ordered, onWarning: warn };
}

const TIMEOUT = 15_000;

exports.connected = connected;
exports.settings = settings;
