// The ring of js2p.
"use strict";

const { createHash } = require("node:crypto");
const { keyWord } = require("../codec.js");
const { Rs2pError, allow } = require("../error.js");
const rs2p = require("../index.js");
const { BaseSocket, Protocol } = require("./base.js");
const { applyAll, isMapping, toBuffer } = require("./keys.js");

/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */
/** @import { Address, Peer } from "./base.js" */

/** A peer of a `ChordSocket`. The node owns the connection itself. */
class ChordConnection {
  /** @param {Peer} peer */
  constructor({ id, send }) {
    this.id = id;
    this.send = send;
  }

  /** The id as a number. */
  get id_10() {
    return fromBase58(this.id);
  }
}

/**
 * Stores nothing until `join`. A socket that uses a key before it has any connection joins by itself,
 * as a ring of one. Also emits `add`, `delete`, `caught_up`, `stale` and `resumed`. The ring is
 * available, unless the protocol's option `partition` or `RS2P_PARTITION` names another mode.
 * @extends {BaseSocket<Dictionary>}
 */
class ChordSocket extends BaseSocket {
  /** @type {Map<string, Key>} */
  #keys = new Map();
  /** Keys that this socket has written, until the ring reports them. @type {Map<string, Key>} */
  #written = new Map();
  #isListed = false;
  #expectsPeers = ["connect", "bootstrap", "lan", "config"].some(
    (it) => this.protocol.options?.[it],
  );
  #joinsAlone = false;

  /** @param {string} addr @param {number} port @param {Protocol | null} [protocol] @param {Address} [out] */
  constructor(addr, port, protocol, out) {
    const network = protocol ?? new Protocol("chord");
    // The rings of js2p merge when they meet, and consistent rings do not.
    const defaults = { noJoin: true, partition: process.env.RS2P_PARTITION || "availability" };
    super((options) => rs2p.chord({ ...defaults, ...options }), [addr, port], network, out);
  }

  /** The id as a number, once `ready` has resolved. */
  get id_10() {
    return this.id === undefined ? undefined : fromBase58(this.id);
  }

  /** @param {string} addr @param {number} port */
  connect(addr, port) {
    this.#expectsPeers = true;
    return super.connect(addr, port);
  }

  async join() {
    await this.run((node) => node.command("join"));
  }

  /**
   * Without a `timeout`, rejects if the ring does not answer, because the key may exist.
   * @param {Key} given @param {unknown} [fallback] @param {number} [timeout] Seconds until it gives `fallback`.
   */
  get(given, fallback, timeout) {
    const key = this.#use(given);
    const options = { timeout: timeout ? 1000 * timeout : undefined };
    const read = this.run((node) => node.get(key, options));
    return (timeout ? read.catch(allow("timeout")) : read).then((value) => value ?? fallback);
  }

  /** @param {Key} given @param {unknown} value */
  set(given, value) {
    if (value === undefined || value === null) return this.del(given);
    const key = this.#use(given);
    return this.#write([key], (node) => node.set(key, value));
  }

  /** @param {Key} given */
  del(given) {
    const key = this.#use(given);
    this.#written.delete(keyWord(key));
    return this.run(async (node) => void (await node.delete(key)));
  }

  /** @param {Key} given @param {object} delta */
  apply_delta(given, delta) {
    if (!isMapping(delta)) throw new TypeError("a delta has to be an object");
    const key = this.#use(given);
    return this.#write([key], (node) => node.merge(key, delta));
  }

  /**
   * Sets several keys, and deletes those with `null` or `undefined`. Changes none if one is too large.
   * @param {Record<string, unknown>} entries
   */
  update(entries) {
    /** @type {[Key, unknown][]} */
    const changes = Object.entries(entries).map(([key, value]) => [this.#use(key), value ?? null]);
    const keys = [];
    for (const [key, value] of changes) {
      if (value === null) this.#written.delete(keyWord(key));
      else keys.push(key);
    }
    const result = this.#write(keys, (node) => applyAll(node, changes));
    this.waitFor(Promise.allSettled([result]));
    return result.then(() => {});
  }

  /**
   * The keys that were announced so far, and those of its own writes. `copy` asks the ring instead.
   * @returns {Generator<Buffer, void>}
   */
  *keys() {
    if (this.failure) throw this.failure;
    if (!this.#knowsKeys())
      throw new Rs2pError("incomplete", "the keys are unknown until `caught_up`");
    for (const key of new Map([...this.#keys, ...this.#written]).values()) yield toBuffer(key);
  }

  *values() {
    for (const key of this.keys()) yield this.get(key);
  }

  /** @returns {Generator<[Buffer, Promise<any>]>} */
  *items() {
    for (const key of this.keys()) yield [key, this.get(key)];
  }

  /** @param {Key} given @param {unknown} [fallback] */
  pop(given, fallback) {
    const key = this.#use(given);
    this.#written.delete(keyWord(key));
    const known = this.#keys.delete(keyWord(key));
    return this.run((node) => node.pop(key)).then(
      (value) => value ?? fallback,
      (error) => {
        if (known) this.#keys.set(keyWord(key), key);
        throw error;
      },
    );
  }

  popitem() {
    const [key] = this.keys();
    return key === undefined ? undefined : [key, this.pop(key)];
  }

  async copy() {
    this.#joinIfAlone();
    return Object.fromEntries(await this.run((node) => node.entries()));
  }

  /** @protected @template T @param {(node: Dictionary) => Promise<T>} action @returns {Promise<T>} */
  run(action) {
    return super.run(action).catch((error) => {
      // The node's remedy names options of the program.
      if (error instanceof Rs2pError)
        error.message = error.message.replace(
          /name a member with.*--create/,
          "call `join` on a socket of this network",
        );
      throw error;
    });
  }

  /** @protected @param {string} id */
  peer(id) {
    return new ChordConnection(super.peer(id));
  }

  /** @protected @param {Dictionary} node */
  async subscribe(node) {
    await super.subscribe(node);
    // The node's `add` events would spare the values, but omit the keys that exist already.
    this.follow(await node.watch("", { current: true }), (change) => {
      if (change.event === "caught_up") this.#isListed = true;
      if (!("key" in change)) return this.emit(change.event, this, change);
      const word = keyWord(change.key);
      this.#written.delete(word);
      if (change.event === "delete") this.#keys.delete(word);
      else if (this.#keys.has(word)) return;
      else this.#keys.set(word, change.key);
      this.emit(change.event === "delete" ? "delete" : "add", this, toBuffer(change.key));
    });
  }

  /** @template T @param {Key[]} keys @param {(node: Dictionary) => Promise<T>} action */
  #write(keys, action) {
    for (const key of keys) this.#written.set(keyWord(key), key);
    return this.run(action).catch((error) => {
      for (const key of keys) this.#written.delete(keyWord(key));
      throw error;
    });
  }

  #knowsKeys() {
    const { name, store } = this.protocol.options ?? {};
    return this.#isListed || (this.#isAlone() && !name && !store);
  }

  /** @param {Key} given */
  #use(given) {
    const key = toBuffer(given);
    this.#joinIfAlone();
    return key;
  }

  #joinIfAlone() {
    if (this.#joinsAlone || !this.#isAlone()) return;
    this.#joinsAlone = true;
    this.waitFor(this.join());
  }

  #isAlone() {
    return !this.#expectsPeers && this.routing_table.size === 0;
  }
}

/** The five places of a key in a ring of js2p. @param {Key} key */
function get_hashes(key) {
  return Object.entries({ sha1: 224n, sha224: 160n, sha256: 128n, sha384: 0n, sha512: 0n }).map(
    ([name, shift]) => BigInt(`0x${createHash(name).update(key).digest("hex")}`) << shift,
  );
}

/** @param {string} text */
const fromBase58 = (text) =>
  [...text].reduce((sum, it) => 58n * sum + BigInt(DIGITS.indexOf(it)), 0n);

const DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";

exports.ChordConnection = ChordConnection;
exports.ChordSocket = ChordSocket;
exports.get_hashes = get_hashes;
