// Checks of options. A function applies each option, or refuses it.
"use strict";

const { Rs2pError } = require("./error.js");

/**
 * @typedef {object} CallOptions
 * @property {AbortSignal} [signal] Cancels the call, which rejects with the signal's reason. A write
 *   may still take effect.
 * @property {number} [timeout] Milliseconds from the call until it rejects with `timeout`.
 */

/**
 * Returns the options, unless one has another name than those given.
 * @template {object} T
 * @param {T | undefined} options @param {readonly string[]} names @returns {Partial<T>}
 */
function only(options, names) {
  if (options === undefined || options === null) return NONE;
  if (typeof options !== "object" || options instanceof AbortSignal)
    throw new Rs2pError("usage", `options are an object with any of ${names.join(", ")}`);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || names.includes(name)) continue;
    throw new Rs2pError("usage", `\`${name}\` is not an option here: use ${names.join(", ")}`);
  }
  return options;
}

/**
 * The options of a method for one key. In their place, `keys.map(node.get, node)` passes an index
 * and the array.
 * @param {CallOptions | undefined} options @param {IArguments} all
 */
const keyOptions = (options, all) =>
  typeof options === "number" && Array.isArray(all[2]) ? {} : only(options, CALL);

/** Refuses what is no duration. @param {unknown} time */
function checkDuration(time) {
  if (time !== true && !(time instanceof Date) && !Number.isNaN(Number(time))) return;
  throw new Rs2pError("usage", `a duration is a number of milliseconds, not ${time}`);
}

/** @param {number} timeout */
function checkTimeout(timeout) {
  checkDuration(timeout);
  if (timeout >= 1 && timeout < 2 ** 30) return;
  throw new Rs2pError("usage", "`timeout` is out of range: give 1 to 2 ** 30 milliseconds");
}

/**
 * Calls `abort` when the signal aborts, and returns a function that undoes this. Many calls can share
 * a signal, and Node.js would warn of more than ten listeners.
 * @param {AbortSignal} signal @param {() => void} abort @returns {() => void}
 */
function onAbort(signal, abort) {
  let all = listeners.get(signal);
  if (!all) {
    listeners.set(signal, (all = new Set()));
    // From the last one on, so that the end of a call does not start the next.
    const abortAll = () => [...(listeners.get(signal) ?? [])].reverse().forEach((it) => it());
    signal.addEventListener("abort", abortAll, { once: true });
  }
  all.add(abort);
  return () => all.delete(abort);
}

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listeners = new WeakMap();
const NONE = Object.freeze({});
/** The names of `CallOptions`. */
const CALL = ["signal", "timeout"];

exports.only = only;
exports.keyOptions = keyOptions;
exports.checkDuration = checkDuration;
exports.checkTimeout = checkTimeout;
exports.onAbort = onAbort;
exports.CALL = CALL;
