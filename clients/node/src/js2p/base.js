// What the sockets of js2p share, and the socket that has no more than that.
"use strict";

const { EventEmitter } = require("node:events");
const { decode } = require("../codec.js");
const { Rs2pError } = require("../error.js");
const rs2p = require("../index.js");

/** @import { Answer } from "../codec.js" */
/** @import { Mesh } from "../mesh.js" */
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
   * @param {import("../index.js").Options} options For its nodes, such as `program` or `insecure`.
   */
  constructor(subnet, encryption = "Plaintext", options = {}) {
    this.subnet = subnet;
    this.encryption = encryption;
    this.options = options;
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
  /** The client of the node, once the last call of several steps has ended. @type {Promise<N> | undefined} */
  #turn;
  /** Why the socket cannot be used any more. @protected @type {Error | undefined} */
  failure;
  /** @type {Map<string, Peer>} */
  routing_table = new Map();
  /** Set once `ready` resolves. @type {string | undefined} */
  id;

  /**
   * @param {(options: import("../index.js").Options) => Promise<N>} start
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
    return (this.#turn ?? this.ready).then(action);
  }

  /** Lets later calls wait for one that has just begun. If that rejects, so do they. @protected @param {Promise<unknown>} call */
  waitFor(call) {
    this.#turn = call.then(() => this.ready);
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
  /** @param {string} addr @param {number} port @param {Protocol | null} [protocol] @param {Address} [out] */
  constructor(addr, port, protocol, out) {
    super(rs2p.mesh, [addr, port], protocol ?? new Protocol("mesh"), out);
  }

  /** The other sockets have all methods of this one. @param {object} socket @returns {boolean} */
  static [Symbol.hasInstance](socket) {
    const { prototype } = this.prototype === MeshSocket.prototype ? BaseSocket : this;
    return Object.prototype.isPrototypeOf.call(prototype, socket);
  }
}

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

exports.BaseSocket = BaseSocket;
exports.MeshSocket = MeshSocket;
exports.Protocol = Protocol;
exports.flags = flags;
