// The classes of `compat.js`, with the types and exceptions that the manual of js2p describes.
"use strict";

const { keyWord } = require("./codec.js");
const compat = require("./compat.js");
const { Rs2pError, allow } = require("./error.js");

/** @import { Key } from "./codec.js" */
/** @import { Address } from "./compat.js" */
/** @import { Dictionary } from "./dictionary.js" */

class MeshSocket extends compat.MeshSocket {
  /** @param {string} addr @param {number} port @param {compat.Protocol | null} [protocol] @param {Address} [out] */
  constructor(addr, port, protocol, out) {
    super(addr, port, protocol ?? undefined, out);
  }

  /** The other sockets have all methods of this one. @param {object} socket @returns {boolean} */
  static [Symbol.hasInstance](socket) {
    const classes =
      this.prototype === MeshSocket.prototype ? [this, SyncSocket, ChordSocket] : [this];
    return classes.some((it) => Object.prototype.isPrototypeOf.call(it.prototype, socket));
  }
}

/** A write throws if another node has the lease. If this socket cannot know that yet, its promise rejects. */
class SyncSocket extends compat.SyncSocket {
  /** When the leases of other nodes end, in seconds since 1970. @type {Map<string, number>} */
  #leases = new Map();

  /**
   * @param {string} addr @param {number} port @param {compat.Protocol | boolean | null} [third]
   * @param {compat.Protocol | boolean | null} [fourth] @param {Address} [out]
   */
  constructor(addr, port, third, fourth, out) {
    super(addr, port, third ?? undefined, fourth ?? undefined, out);
  }

  /** @param {Key} key @param {unknown} [fallback] */
  get(key, fallback) {
    return super.get(toBuffer(key), fallback);
  }

  /** @param {Key} key @param {unknown} value */
  set(key, value) {
    return super.set(this.#writable(key), value);
  }

  /** @param {Key} key */
  del(key) {
    return super.del(this.#writable(key));
  }

  /** @param {Key} key @param {object} delta */
  apply_delta(key, delta) {
    if (![delta, this.get(key, {})].every(isMapping))
      throw new TypeError("a delta and the value of its key have to be objects");
    return super.apply_delta(this.#writable(key), delta);
  }

  /** @param {Record<string, unknown>} entries */
  update(entries) {
    for (const key of Object.keys(entries)) this.#writable(key);
    return super.update(entries);
  }

  /** @returns {Generator<[Buffer, any]>} */
  *items() {
    for (const [key, value] of super.items()) yield [toBuffer(key), value];
  }

  /** @returns {Generator<Buffer, void>} */
  *keys() {
    for (const [key] of this.items()) yield key;
  }

  /** @param {string | symbol} event @param {any[]} args */
  emit(event, ...args) {
    return super.emit(event, ...withBuffer(event, args));
  }

  /** @protected @param {Dictionary} node @param {{ key: Key, owner?: string }} change */
  async observe(node, change) {
    const word = keyWord(change.key);
    const isForeign = change.owner && change.owner !== this.id;
    this.#noteLease(word, isForeign ? await this.#readLease(node, word) : null);
    await super.observe(node, change);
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

/** A socket that uses a key before it has any connection joins by itself, as a ring of one. */
class ChordSocket extends compat.ChordSocket {
  #expectsPeers = ["connect", "bootstrap", "lan", "config"].some(
    (it) => this.protocol.options?.[it],
  );
  /** @type {Promise<unknown> | undefined} */
  #joining;

  /** @param {string} addr @param {number} port @param {compat.Protocol | null} [protocol] @param {Address} [out] */
  constructor(addr, port, protocol, out) {
    super(addr, port, protocol ?? undefined, out);
  }

  /** @param {string} addr @param {number} port */
  connect(addr, port) {
    this.#expectsPeers = true;
    return super.connect(addr, port);
  }

  /** @param {Key} key @param {unknown} [fallback] @param {number} [timeout] Seconds until it gives `fallback`. */
  get(key, fallback, timeout) {
    const value = super.get(this.#use(key), fallback, timeout);
    return timeout ? value.catch(allow("timeout")).then((it) => it ?? fallback) : value;
  }

  /** @param {Key} key @param {unknown} value */
  set(key, value) {
    return super.set(this.#use(key), value);
  }

  /** @param {Key} key */
  del(key) {
    return super.del(this.#use(key));
  }

  /** @param {Key} key @param {object} delta */
  apply_delta(key, delta) {
    if (!isMapping(delta)) throw new TypeError("a delta has to be an object");
    return super.apply_delta(this.#use(key), delta);
  }

  /** @param {Key} key @param {unknown} [fallback] */
  pop(key, fallback) {
    return super.pop(this.#use(key), fallback);
  }

  /** @param {Record<string, unknown>} entries */
  update(entries) {
    return Promise.all(Object.entries(entries).map((pair) => this.set(...pair))).then(() => {});
  }

  copy() {
    this.#joinIfAlone();
    return super.copy();
  }

  /** @returns {Generator<Buffer, void>} */
  *keys() {
    for (const key of super.keys()) yield toBuffer(key);
  }

  /** @param {string | symbol} event @param {any[]} args */
  emit(event, ...args) {
    return super.emit(event, ...withBuffer(event, args));
  }

  /** @protected */
  knowsKeys() {
    const { name, store } = this.protocol.options ?? {};
    return super.knowsKeys() || (this.#isAlone() && !name && !store);
  }

  /** @protected @template T @param {(node: Dictionary) => Promise<T>} action @returns {Promise<T>} */
  run(action) {
    return this.#joining ? this.#joining.then(() => super.run(action)) : super.run(action);
  }

  /** @param {Key} given */
  #use(given) {
    const key = toBuffer(given);
    this.#joinIfAlone();
    return key;
  }

  #joinIfAlone() {
    if (this.#isAlone()) this.#joining ??= this.join();
  }

  #isAlone() {
    return !this.#expectsPeers && this.routing_table.size === 0;
  }
}

/** Throws a `TypeError` for what is no key. @param {Key} key @returns {Buffer} */
const toBuffer = (key) => Buffer.from(key);

/** @param {string | symbol} event @param {any[]} args */
const withBuffer = (event, args) =>
  ["add", "update", "delete"].includes(String(event)) && typeof args[1] === "string"
    ? args.with(1, toBuffer(args[1]))
    : args;

/** @param {unknown} it */
const isMapping = (it) =>
  typeof it === "object" && it !== null && !Array.isArray(it) && !ArrayBuffer.isView(it);

exports.base = compat.base;
exports.mesh = {
  ...compat.mesh,
  // One example calls it without `new`.
  MeshSocket: new Proxy(MeshSocket, {
    apply: (Socket, _, args) => Reflect.construct(Socket, args),
  }),
};
exports.sync = { ...compat.sync, SyncSocket };
exports.chord = { ...compat.chord, ChordSocket };
exports.MeshSocket = MeshSocket;
exports.SyncSocket = SyncSocket;
exports.ChordSocket = ChordSocket;
exports.Protocol = compat.Protocol;
exports.flags = compat.flags;
