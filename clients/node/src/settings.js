// The start of a client, in Node.js and in browsers.
"use strict";

const { Rs2pError } = require("./error.js");
const { checkTimeout } = require("./options.js");
const { emitWarning } = require("./platform.js");

/** @import { ClientOptions } from "./index.js" */
/** @import { Mesh } from "./mesh.js" */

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
