// The three socket classes of js2p, on top of the client.
"use strict";

const { createHash } = require("node:crypto");
const { EventEmitter } = require("node:events");
const { decode, keyWord, valueWord } = require("./codec.js");
const { Rs2pError, allow } = require("./error.js");
const rs2p = require("./index.js");

/** @import { Answer, Key } from "./codec.js" */
/** @import { Dictionary } from "./dictionary.js" */
/** @import { Mesh } from "./mesh.js" */
/** @typedef {[string, number]} Address */
/** @typedef {{ id: string, send: (type: number, packets: unknown[]) => Promise<unknown> }} Peer */
/**
 * `packets[0]` is the sub-flag.
 * @typedef {{ id: string, sender: string, time: number, packets: any[], protocol: Protocol,
 *   reply: (packets: unknown[]) => Promise<unknown> }} Message
 */

const flags = Object.freeze({ broadcast: 0, whisper: 2 });

/** The identity of a network. */
class Protocol {
  /**
   * @param {string} subnet
   * @param {string} encryption `Plaintext`, `SSL` or `ws`.
   * @param {import("./index.js").Options} options For its nodes, such as `program` or `insecure`.
   */
  constructor(subnet, encryption = "Plaintext", options = {}) {
    this.subnet = subnet;
    this.encryption = encryption;
    this.options = options;
  }
}

/** The writer of a value, and the time of the write in seconds since 1970. */
class metatuple {
  /** @param {string} [owner] @param {number} [timestamp] */
  constructor(owner, timestamp) {
    this.owner = owner;
    this.timestamp = timestamp;
  }
}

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
 * Emits `connect`, `message`, and `error` if the node fails. Calls wait until the node has started.
 * @template {Mesh} N
 */
class BaseSocket extends EventEmitter {
  /** @type {Message[]} */
  #queue = [];
  /** @type {((message: Message, peer: Peer) => unknown)[]} */
  #handlers = [];
  /** @type {Error[]} */
  #problems = [];
  #started;
  /** Why the socket cannot be used any more. @protected @type {Error | undefined} */
  failure;
  /** @type {Map<string, Peer>} */
  routing_table = new Map();
  /** Set once `ready` resolves. @type {string | undefined} */
  id;

  /**
   * @param {(options: import("./index.js").Options) => Promise<N>} start
   * @param {Address} addr @param {Protocol} protocol @param {Address} [out_addr]
   */
  constructor(start, addr, protocol, out_addr) {
    super();
    this.addr = addr;
    this.out_addr = out_addr ?? addr;
    this.protocol = protocol;
    const { subnet, encryption, options } = protocol;
    const transport = { Plaintext: "tcp", SSL: "tls" }[encryption] ?? encryption;
    const advertise = out_addr ? hostPort(...out_addr) : undefined;
    this.#started = start({ listen: hostPort(...addr), advertise, subnet, transport, ...options });
    /** The client of the node. @type {Promise<N>} */
    this.ready = this.#started.then(async (node) => {
      this.id = node.id;
      addr[1] = Number(node.address.split(":").pop());
      await this.subscribe(node);
      return node;
    });
    const started = this.ready
      .catch((error) => this.#fail(error))
      .finally(() => starting.delete(started));
    starting.add(started);
  }

  /** `"Nominal"`, or the latest errors. */
  get status() {
    return this.#problems.length > 0 ? [...this.#problems] : "Nominal";
  }

  /** Resolves to whether it has connected. @param {string} addr @param {number} port */
  async connect(addr, port) {
    // Programs for js2p rely on other sockets of the process listening as soon as they exist.
    await Promise.all(starting);
    return this.run((node) => node.connect(hostPort(addr, port))).then(
      () => true,
      (error) => this.#note(error),
    );
  }

  /** @param {Peer} peer */
  disconnect(peer) {
    return this.run((node) => node.disconnect(peer.id));
  }

  /**
   * Resolves to `false` if there are no peers.
   * @param {unknown[]} packets @param {number} flag @param {number} type
   */
  send(packets, flag = flags.broadcast, type = flag) {
    const isBroadcast = flag === flags.broadcast && type === flags.broadcast;
    if (!isBroadcast) requireWhisper(flag, type);
    return this.run((node) => node[isBroadcast ? "send" : "whisper"](...packets)).then(
      () => true,
      (error) => (error.kind === "no_peers" ? this.#note(error) : Promise.reject(error)),
    );
  }

  /** @overload @returns {Message | undefined} */
  /** @overload @param {number} count @returns {Message[]} */
  /** @param {number} [count] */
  recv(count) {
    if (this.failure && this.#queue.length === 0) throw this.failure;
    return count ? this.#queue.splice(0, count) : this.#queue.shift();
  }

  /** @param {(message: Message, peer: Peer) => unknown} handler Returns true to consume it. */
  register_handler(handler) {
    this.#handlers.push(handler);
  }

  async close() {
    this.failure ??= new Rs2pError("unreachable", "the socket is closed");
    this.routing_table.clear();
    await this.run((node) => node.flush()).catch(() => {});
    await this.#started.then(
      (node) => node.close(),
      () => {},
    );
  }

  /** @protected @template T @param {(node: N) => Promise<T>} action */
  run(action) {
    return this.ready.then(action);
  }

  /** @protected @param {N} node */
  async subscribe(node) {
    const events = await node.events();
    for (const { id } of await node.peers()) this.#onEvent({ event: "connect", peer: id });
    this.follow(events, (event) => this.#onEvent(event));
  }

  /** @protected @template T @param {AsyncIterable<T>} events @param {(event: T) => unknown} use */
  async follow(events, use) {
    try {
      for await (const event of events) if (!this.failure) await use(event);
    } catch (error) {
      this.#fail(/** @type {Error} */ (error));
    }
  }

  /** @param {Answer} event */
  #onEvent({ event, peer, id, sender, time, flag, via, exact, packets, broadcasts }) {
    if (event === "missed" && !broadcasts)
      throw new Rs2pError("incomplete", "the node has dropped events");
    if (event === "disconnect") this.routing_table.delete(peer);
    if (event === "connect" && !this.routing_table.has(peer)) {
      if (this.routing_table.set(peer, this.peer(peer)).size === 1) this.emit("connect", this);
    }
    if (event !== "message") return;
    packets = [flag, ...decode(exact ?? packets)];
    const reply = (/** @type {unknown[]} */ it) => this.run((node) => node.sendTo(sender, ...it));
    const message = { id, sender, time, packets, reply, protocol: this.protocol };
    if (this.#handlers.some((handler) => handler(message, this.peer(via)))) return;
    if (this.#queue.push(message) > MAX_UNREAD) {
      this.#queue.shift();
      this.#note(new Rs2pError("full", "the oldest unread message was dropped"));
    }
    this.emit("message", this);
  }

  /** @protected @param {string} id @returns {Peer} */
  peer(id) {
    return {
      id,
      send: (type, [flag, ...packets]) => {
        requireWhisper(type, flag);
        return this.run((node) => node.sendTo(id, ...packets));
      },
    };
  }

  /** @param {Error} error */
  #note(error) {
    this.#problems = [...this.#problems.slice(-15), error];
    return false;
  }

  /** @param {Error} error */
  #fail(error) {
    if (this.failure) return;
    this.#note((this.failure = error));
    this.close().catch((error) => this.#note(error));
    process.nextTick(() => this.emit("error", error));
  }
}

/** @extends {BaseSocket<Mesh>} */
class MeshSocket extends BaseSocket {
  /** @param {string} addr @param {number} port @param {Protocol} protocol @param {Address} [out] */
  constructor(addr, port, protocol = new Protocol("mesh"), out) {
    super(rs2p.mesh, [addr, port], protocol, out);
  }
}

/**
 * Reads are synchronous, from a copy of the node's replica. Also emits `update`, `delete`, `stale`
 * and `resumed`.
 * @extends {BaseSocket<Dictionary>}
 */
class SyncSocket extends BaseSocket {
  /** @type {Map<string, [Key, any]>} */
  #copy = new Map();
  /** Writes that the node has not answered yet. @type {Map<string, [Key, any]>} */
  #pending = new Map();

  /**
   * `protocol` and `leasing` can be in either order, because js2p's manual and its code differ.
   * @param {string} addr @param {number} port
   * @param {Protocol | boolean} [third] @param {Protocol | boolean} [fourth] @param {Address} [out]
   */
  constructor(addr, port, third, fourth, out) {
    const isSwapped = typeof third === "boolean" || (third === undefined && isProtocol(fourth));
    const [protocol = new Protocol("sync"), leasing = true] = isSwapped
      ? [fourth, third]
      : [third, fourth];
    if (!isProtocol(protocol) || isProtocol(leasing))
      throw new Rs2pError("usage", "after the port come a Protocol and a boolean for `leasing`");
    super((options) => rs2p.sync({ noLeasing: !leasing, ...options }), [addr, port], protocol, out);
  }

  /** @param {Key} key @param {unknown} [fallback] */
  get(key, fallback) {
    if (this.failure) throw this.failure;
    return (this.#pending.get(keyWord(key)) ?? this.#copy.get(keyWord(key)))?.[1] ?? fallback;
  }

  /** @param {Key} key @param {unknown} value */
  set(key, value) {
    if (value === undefined || value === null) return this.del(key);
    return this.#write(key, value, (node) => node.set(key, value));
  }

  /** @param {Key} key */
  del(key) {
    return this.#write(key, null, (node) => node.delete(key));
  }

  /** @param {Key} key @param {object} delta */
  apply_delta(key, delta) {
    return this.#write(key, { ...this.get(key), ...delta }, (node) => node.merge(key, delta));
  }

  /** @param {Record<string, unknown>} entries */
  async update(entries) {
    await Promise.all(Object.entries(entries).map(([key, value]) => this.set(key, value)));
  }

  /** @returns {Generator<[Key, any]>} */
  *items() {
    if (this.failure) throw this.failure;
    for (const [key, value] of new Map([...this.#copy, ...this.#pending]).values()) {
      if (value !== null) yield [key, value];
    }
  }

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
      await this.observe(node, change);
      if (change.event === "delete") return this.emit("delete", this, change.key);
      const { key, value, owner, timestamp } = change;
      return this.emit("update", this, key, value, new metatuple(owner, timestamp));
    });
  }

  /** @protected @param {Dictionary} node @param {{ key: Key, owner?: string }} change */
  async observe(node, { key }) {
    await this.#refresh(node, key);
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
}

/**
 * Stores nothing until `join`. Also emits `add`, `delete`, `caught_up`, `stale` and `resumed`.
 * @extends {BaseSocket<Dictionary>}
 */
class ChordSocket extends BaseSocket {
  /** @type {Map<string, Key>} */
  #keys = new Map();
  /** Keys that this socket has written, until the ring reports them. @type {Map<string, Key>} */
  #written = new Map();
  #isListed = false;

  /** @param {string} addr @param {number} port @param {Protocol} protocol @param {Address} [out] */
  constructor(addr, port, protocol = new Protocol("chord"), out) {
    super((options) => rs2p.chord({ noJoin: true, ...options }), [addr, port], protocol, out);
  }

  /** The id as a number, once `ready` has resolved. */
  get id_10() {
    return this.id === undefined ? undefined : fromBase58(this.id);
  }

  async join() {
    await this.run((node) => node.command("join"));
  }

  /**
   * Rejects if the ring does not answer, because the key may exist.
   * @param {Key} key @param {unknown} [fallback] @param {number} [timeout] In seconds.
   */
  async get(key, fallback, timeout) {
    const options = { timeout: timeout ? 1000 * timeout : undefined };
    return (await this.run((node) => node.get(key, options))) ?? fallback;
  }

  /** @param {Key} key @param {unknown} value */
  set(key, value) {
    if (value === undefined || value === null) return this.del(key);
    return this.#write([key], (node) => node.set(key, value));
  }

  /** @param {Key} key */
  async del(key) {
    this.#written.delete(keyWord(key));
    await this.run((node) => node.delete(key));
  }

  /** @param {Key} key @param {object} delta */
  apply_delta(key, delta) {
    return this.#write([key], (node) => node.merge(key, delta));
  }

  /** @param {Record<string, unknown>} entries */
  async update(entries) {
    const pairs = Object.entries(entries);
    const keys = pairs.flatMap(([key, value]) => ((value ?? null) === null ? [] : [key]));
    return this.#write(keys, async (node) => {
      if (keys.length === pairs.length) return node.update(entries);
      await Promise.all(
        pairs.map(([key, it]) => ((it ?? null) === null ? node.delete(key) : node.set(key, it))),
      );
    });
  }

  /** The keys that were announced so far, and those of its own writes. `copy` asks the ring instead. */
  *keys() {
    if (this.failure) throw this.failure;
    if (!this.knowsKeys())
      throw new Rs2pError("incomplete", "the keys are unknown until `caught_up`");
    yield* new Map([...this.#keys, ...this.#written]).values();
  }

  *values() {
    for (const key of this.keys()) yield this.get(key);
  }

  /** @returns {Generator<[Key, Promise<any>]>} */
  *items() {
    for (const key of this.keys()) yield [key, this.get(key)];
  }

  /** @param {Key} key @param {unknown} [fallback] */
  async pop(key, fallback) {
    this.#written.delete(keyWord(key));
    const known = this.#keys.delete(keyWord(key));
    const value = await this.run((node) => node.pop(key)).catch((error) => {
      if (known) this.#keys.set(keyWord(key), key);
      throw error;
    });
    return value ?? fallback;
  }

  popitem() {
    const [key] = this.keys();
    return key === undefined ? undefined : [key, this.pop(key)];
  }

  async copy() {
    return Object.fromEntries(await this.run((node) => node.entries()));
  }

  /** @template T @param {Key[]} keys @param {(node: Dictionary) => Promise<T>} action */
  async #write(keys, action) {
    for (const key of keys) this.#written.set(keyWord(key), key);
    return this.run(action).catch((error) => {
      for (const key of keys) this.#written.delete(keyWord(key));
      throw error;
    });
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

  /** @protected */
  knowsKeys() {
    return this.#isListed;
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
      this.emit(change.event === "delete" ? "delete" : "add", this, change.key);
    });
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

/** @param {unknown} value @returns {value is Protocol} */
const isProtocol = (value) => typeof value === "object" && value !== null;

/** @param {string} host @param {number} port */
const hostPort = (host, port) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

/** @param {unknown[]} given */
function requireWhisper(...given) {
  if (given.every((flag) => flag === flags.whisper)) return;
  throw new Rs2pError("unsupported", "these flags cannot be sent: mark the message by a packet");
}

/** Sockets of this process that do not listen yet. @type {Set<Promise<unknown>>} */
const starting = new Set();
const MAX_UNREAD = 65_536;
const DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
/** The connections that a node dials by itself, here as in js2p. */
const max_outgoing = 4;

const base = { Protocol, flags };
const mesh = { MeshSocket, max_outgoing, default_protocol: new Protocol("mesh") };
const sync = { SyncSocket, metatuple, default_protocol: new Protocol("sync") };
const chord = {
  ChordSocket,
  ChordConnection,
  get_hashes,
  max_outgoing,
  default_protocol: new Protocol("chord"),
};

exports.base = base;
exports.mesh = mesh;
exports.sync = sync;
exports.chord = chord;
exports.MeshSocket = MeshSocket;
exports.SyncSocket = SyncSocket;
exports.ChordSocket = ChordSocket;
exports.Protocol = Protocol;
exports.flags = flags;
