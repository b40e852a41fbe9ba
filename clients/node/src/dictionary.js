"use strict";

const { decode, keyWord, timeWord, valueIn, valueWord } = require("./codec.js");
const { Rs2pError, allow } = require("./error.js");
const { Lock } = require("./lock.js");
const { Mesh } = require("./mesh.js");
const { Watch } = require("./watch.js");

/** @import { Key } from "./codec.js" */
/** @import { LockOptions } from "./lock.js" */

/**
 * @typedef {object} WriteOptions
 * @property {number} [expire] Milliseconds until the key is deleted; a multiple of 1,000.
 * @property {number} [lease] `sync`: milliseconds for which other nodes cannot write the key.
 * @property {boolean} [force] `sync`: overrides the lease of another node.
 */

/**
 * @typedef {{ event: "update", key: string | Buffer, value: any, current?: true, owner?: string,
 *     timestamp?: number }
 *   | { event: "delete", key: string | Buffer }
 *   | { event: "stale", reason: string, incomplete?: string }
 *   | { event: "missed", count: number, reason?: string }
 *   | { event: "caught_up" | "resumed" }} Change
 */

/** A `sync` or `chord` node. If it may lack a key, a read rejects with `incomplete`. */
class Dictionary extends Mesh {
  /** The value, or `undefined` if the key is absent. @param {Key} key */
  async get(key) {
    return valueIn(await this.ask(["get", keyWord(key)]));
  }

  /** @param {Key} key */
  async has(key) {
    return (await this.get(key)) !== undefined;
  }

  /** @param {Key} key @param {unknown} value @param {WriteOptions} [options] */
  async set(key, value, options) {
    await this.ask(["set", keyWord(key), storedWord(value), ...optionWords(options)]);
  }

  /**
   * Writes only if the key has the expected value, and returns whether it had. `undefined` stands
   * for an absent key in both places. On `sync`, the node compares with its own replica only.
   * @param {Key} key @param {unknown} expected @param {unknown} value
   * @param {WriteOptions} [options]
   */
  async setIf(key, expected, value, options) {
    const values = [expected ?? null, value ?? null].map(valueWord);
    return this.ask(["set_if", keyWord(key), ...values, ...optionWords(options)]).then(
      () => true,
      // A conflict without `etag` is the lease of another node.
      (error) =>
        error.kind === "conflict" && "etag" in error.answer ? false : Promise.reject(error),
    );
  }

  /** Sets several keys. @param {Iterable<[Key, unknown]> | Record<string, unknown>} entries */
  async update(entries) {
    const pairs = Symbol.iterator in entries ? [...entries] : Object.entries(entries);
    if (entries instanceof Promise || !pairs.every((it) => Array.isArray(it) && it.length === 2))
      throw new Rs2pError("usage", "entries are an object, a Map or [key, value] pairs");
    const words = pairs.flatMap(([key, value]) => [keyWord(key), storedWord(value)]);
    if (words.length > 0) await this.ask(["update", ...words]);
  }

  /** Merges fields into a map, and returns the result. @param {Key} key @param {object} fields */
  async merge(key, fields) {
    return valueIn(await this.ask(["delta", keyWord(key), valueWord(fields)]));
  }

  /** Returns whether the key existed. @param {Key} key @param {{ force?: boolean }} [options] */
  async delete(key, options) {
    const words = ["del", keyWord(key), ...optionWords(options)];
    return (await this.ask(words).catch(allow("not_found"))) !== undefined;
  }

  /** Deletes a key, and returns its value or `undefined`. @param {Key} key */
  async pop(key) {
    return this.ask(["pop", keyWord(key)]).then(valueIn, allow("not_found"));
  }

  /**
   * Deletes the keys with a prefix, and returns their number. An empty prefix needs `all`.
   * @param {Key} prefix @param {{ all?: boolean, force?: boolean }} options
   * @returns {Promise<number>}
   */
  async clear(prefix, { all, force } = {}) {
    const flags = [...(all ? ["--all"] : []), ...optionWords({ force })];
    return (await this.ask(["clear", keyWord(prefix), ...flags])).deleted;
  }

  /** @returns {Promise<number>} */
  async size() {
    return (await this.ask(["len"])).len;
  }

  /** @param {Key} prefix @returns {Promise<(string | Buffer)[]>} */
  async keys(prefix = "") {
    return decode((await this.ask(["ls", keyWord(prefix)])).keys);
  }

  /** @param {Key} prefix @returns {Promise<[string | Buffer, any][]>} */
  async entries(prefix = "") {
    const { items, exact } = await this.ask(["items", keyWord(prefix)]);
    return Array.from(items, ([key, value], index) => decode([key, exact?.[index] ?? value]));
  }

  /**
   * Changes from now on. With `current`, the present values and `caught_up` come first.
   * @param {Key} prefix
   * @returns {Promise<Watch<Change>>}
   */
  async watch(prefix = "", { current = false } = {}) {
    const words = [keyWord(prefix), ...(current ? ["--current"] : [])];
    return new Watch(this.control, ({ exact, ...change }) => {
      if ("key" in change) change.key = decode(change.key);
      if ("value" in change) change.value = valueIn({ exact, ...change });
      return /** @type {Change} */ (change);
    }).subscribe(...words);
  }

  /** Waits for a lock, which the caller releases. @param {Key} key @param {LockOptions} [options] */
  lock(key, options) {
    return Lock.acquire(this.control, key, options);
  }

  /**
   * Runs `work` under a lock. Rejects with the error of `work`, or else if the lock was lost.
   * @template T
   * @param {Key} key @param {(lock: Lock) => T | Promise<T>} work @param {LockOptions} [options]
   */
  async withLock(key, work, options) {
    const lock = await this.lock(key, options);
    try {
      const result = await work(lock);
      await lock.release();
      return result;
    } finally {
      await lock.release().catch(allow("lock_lost"));
    }
  }
}

/** Refuses `null`, with which a `sync` node would delete the key. @param {unknown} value */
function storedWord(value) {
  if (value === null) throw new Rs2pError("usage", "null cannot be stored: delete the key instead");
  return valueWord(value);
}

/** @param {WriteOptions} options */
function optionWords(options = {}) {
  if (typeof options !== "object")
    throw new Rs2pError("usage", "options are an object, such as { expire: 1000 }");
  const { expire, lease, force, ...unknown } = options;
  const [name] = Object.keys(unknown);
  if (name) throw new Rs2pError("usage", `\`${name}\` is not an option of a write`);
  const words = lease === undefined ? [] : [timeWord(lease)];
  if (expire !== undefined) words.push(`--expire=${timeWord(expire)}`);
  return force ? [...words, "--force"] : words;
}

exports.Dictionary = Dictionary;
