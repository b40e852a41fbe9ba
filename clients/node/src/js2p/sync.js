// The dictionary of js2p.
"use strict";

const { keyWord, valueWord } = require("../codec.js");
const { Rs2pError, allow } = require("../error.js");
const rs2p = require("../index.js");
const { BaseSocket, Protocol } = require("./base.js");
const { applyAll, isMapping, toBuffer } = require("./keys.js");

/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */
/** @import { Address } from "./base.js" */

/** The writer of a value, and the time of the write in seconds since 1970. */
class metatuple {
  /** @param {string} [owner] @param {number} [timestamp] */
  constructor(owner, timestamp) {
    this.owner = owner;
    this.timestamp = timestamp;
  }
}

/**
 * Reads are synchronous, from a copy of the node's replica. Also emits `update`, `delete`, `stale`
 * and `resumed`. A write throws if another node has the lease. If this socket cannot know that yet,
 * its promise rejects.
 * @extends {BaseSocket<Dictionary>}
 */
class SyncSocket extends BaseSocket {
  /** @type {Map<string, [Key, any]>} */
  #copy = new Map();
  /** Writes that the node has not answered yet. @type {Map<string, [Key, any]>} */
  #pending = new Map();
  /** When the leases of other nodes end, in seconds since 1970. @type {Map<string, number>} */
  #leases = new Map();

  /**
   * `protocol` and `leasing` can be in either order, because js2p's manual and its code differ.
   * @param {string} addr @param {number} port
   * @param {Protocol | boolean | null} [third] @param {Protocol | boolean | null} [fourth]
   * @param {Address} [out]
   */
  constructor(addr, port, third, fourth, out) {
    const isSwapped =
      typeof third === "boolean" || ((third ?? null) === null && isProtocol(fourth));
    const protocol = (isSwapped ? fourth : third) ?? new Protocol("sync");
    const leasing = (isSwapped ? third : fourth) ?? true;
    if (!isProtocol(protocol) || isProtocol(leasing))
      throw new Rs2pError("usage", "after the port come a Protocol and a boolean for `leasing`");
    super((options) => rs2p.sync({ noLeasing: !leasing, ...options }), [addr, port], protocol, out);
  }

  /** @param {Key} key @param {unknown} [fallback] */
  get(key, fallback) {
    const word = keyWord(toBuffer(key));
    if (this.failure) throw this.failure;
    return (this.#pending.get(word) ?? this.#copy.get(word))?.[1] ?? fallback;
  }

  /** @param {Key} given @param {unknown} value */
  set(given, value) {
    if (value === undefined || value === null) return this.del(given);
    const key = this.#writable(given);
    return this.#write(key, value, (node) => node.set(key, value));
  }

  /** @param {Key} given */
  del(given) {
    const key = this.#writable(given);
    return this.#write(key, null, (node) => node.delete(key));
  }

  /** @param {Key} given @param {object} delta */
  apply_delta(given, delta) {
    const value = this.get(given, {});
    if (!isMapping(delta) || !isMapping(value))
      throw new TypeError("a delta and the value of its key have to be objects");
    const key = this.#writable(given);
    return this.#write(key, { ...value, ...delta }, (node) => node.merge(key, delta));
  }

  /**
   * Writes nothing if it knows of a lease on one of the keys, or if one is too large.
   * @param {Record<string, unknown>} entries
   */
  update(entries) {
    for (const key of Object.keys(entries)) this.#writable(key);
    return this.#setAll(entries);
  }

  /** @returns {Generator<[Buffer, any]>} */
  *items() {
    if (this.failure) throw this.failure;
    for (const [key, value] of new Map([...this.#copy, ...this.#pending]).values()) {
      if (value !== null) yield [toBuffer(key), value];
    }
  }

  /** @returns {Generator<Buffer, void>} */
  *keys() {
    for (const [key] of this.items()) yield key;
  }

  *values() {
    for (const [, value] of this.items()) yield value;
  }

  /** A refused deletion is an `error` event. @param {Key} key @param {unknown} [fallback] */
  pop(key, fallback) {
    const value = this.get(key);
    if (value !== undefined) this.del(key).catch((error) => this.emit("error", error));
    return value ?? fallback;
  }

  popitem() {
    const [key] = this.keys();
    return key === undefined ? undefined : [key, this.pop(key)];
  }

  /** @protected @param {Dictionary} node */
  async subscribe(node) {
    await super.subscribe(node);
    this.follow(await node.watch("", { current: true }), async (change) => {
      if (!("key" in change)) return this.emit(change.event, this, change);
      await this.#observe(node, change);
      const key = toBuffer(change.key);
      if (change.event === "delete") return this.emit("delete", this, key);
      const { value, owner, timestamp } = change;
      return this.emit("update", this, key, value, new metatuple(owner, timestamp));
    });
  }

  /** @param {Dictionary} node @param {{ key: Key, owner?: string }} change */
  async #observe(node, { key, owner }) {
    const word = keyWord(key);
    const isForeign = owner && owner !== this.id;
    this.#noteLease(word, isForeign ? await this.#readLease(node, word) : null);
    await this.#refresh(node, key);
  }

  /** @param {Record<string, unknown>} entries */
  async #setAll(entries) {
    /** @type {[Key, unknown][]} */
    const changes = Object.entries(entries).map(([key, value]) => [toBuffer(key), value ?? null]);
    for (const [, value] of changes) valueWord(value); // A value of a wrong type rejects at once.
    for (const entry of changes) this.#pending.set(keyWord(entry[0]), entry);
    const result = this.run(async (node) => {
      try {
        await applyAll(node, changes);
        await Promise.all(changes.map(([key]) => this.#refresh(node, key)));
      } finally {
        for (const entry of changes) {
          const word = keyWord(entry[0]);
          if (this.#pending.get(word) === entry) this.#pending.delete(word);
        }
      }
    });
    this.waitFor(Promise.allSettled([result]));
    await result;
  }

  /** @param {Key} key @param {unknown} value @param {(node: Dictionary) => Promise<any>} write */
  #write(key, value, write) {
    valueWord(value); // A value of a wrong type throws at once.
    /** @type {[Key, any]} */
    const entry = [key, value];
    const word = keyWord(key);
    this.#pending.set(word, entry);
    return this.run(async (node) => {
      await Promise.all([write(node), this.#refresh(node, key)]).finally(() => {
        if (this.#pending.get(word) === entry) this.#pending.delete(word);
      });
    });
  }

  /**
   * Reads a key behind this socket's writes. The value of an event could be older than those.
   * @param {Dictionary} node @param {Key} key
   */
  async #refresh(node, key) {
    // `incomplete` means that the replica lacks the key, so its copy has to lack it, too.
    const value = await node.get(key).catch(allow("incomplete"));
    if (value === undefined) this.#copy.delete(keyWord(key));
    else this.#copy.set(keyWord(key), [key, value]);
  }

  /** @param {Dictionary} node @param {string} word */
  async #readLease(node, word) {
    const reply = node["control"].ask({ words: ["entry", word] });
    const entry = await reply.catch(allow("not_found")).catch(allow("incomplete"));
    return entry && entry.owner !== this.id ? entry.lease_end : null;
  }

  /** @param {string} word @param {number | null} end */
  #noteLease(word, end) {
    if (end) this.#leases.set(word, end);
    else this.#leases.delete(word);
  }

  /** @param {Dictionary} node @param {string} word */
  async #refreshLease(node, word) {
    const known = this.#leases.get(word);
    const end = await this.#readLease(node, word);
    // A change that was observed meanwhile can be newer than this answer.
    if (known && this.#leases.get(word) === known) this.#noteLease(word, end);
  }

  /** @param {Key} given */
  #writable(given) {
    const key = toBuffer(given);
    const end = 1000 * (this.#leases.get(keyWord(key)) ?? 0);
    if (end <= Date.now()) return key;
    // No event reports a lease that its node gives up early. A failed node is an `error` event.
    this.run((node) => this.#refreshLease(node, keyWord(key))).catch(() => {});
    const until = new Date(end).toISOString();
    throw new Rs2pError("conflict", `another node has the lease of this key until ${until}`);
  }
}

/** @param {unknown} value @returns {value is Protocol} */
const isProtocol = (value) => typeof value === "object" && value !== null;

exports.SyncSocket = SyncSocket;
exports.metatuple = metatuple;
