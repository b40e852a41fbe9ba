// Connections to the control socket of a node.
"use strict";

const net = require("node:net");
const { parse } = require("./codec.js");
const { Rs2pError } = require("./error.js");

/** @import { Answer } from "./codec.js" */

/** All connections to one node. They fail when it stops answering; later commands reconnect. */
class Control {
  /** @type {Set<Connection>} */
  #open = new Set();
  /** @type {Map<string, Connection>} */
  #shared = new Map();
  #path;
  #id;
  #timer;
  isClosed = false;

  /** @param {string} path @param {number} timeout @param {string} [id] */
  constructor(path, timeout, id) {
    this.#path = path;
    this.#id = id;
    // Connects at once, because waiting locks may later occupy all places of the node.
    this.shared("probe");
    // Counts ticks instead of time, so that a blocked event loop is not blamed on the node.
    let ticks = 0;
    const reset = () => (ticks = 0);
    this.#timer = setInterval(() => {
      if (ticks++ === 0) this.shared("probe").ask(["status"]).then(reset, reset);
      if (ticks <= TICKS) return;
      const text = `the node has not answered for ${timeout} ms; a write may still take effect`;
      for (const connection of this.#open) connection.end(new Rs2pError("unresponsive", text));
    }, timeout / TICKS).unref();
  }

  /** A new connection, which the caller ends. */
  connect() {
    if (this.isClosed) throw closed();
    const connection = new Connection(this.#path, this.#id);
    this.#open.add(connection);
    connection.socket.on("close", () => this.#open.delete(connection));
    return connection;
  }

  /** @param {"commands" | "probe"} purpose */
  shared(purpose) {
    let connection = this.#shared.get(purpose);
    if (!connection || connection.error) this.#shared.set(purpose, (connection = this.connect()));
    return connection;
  }

  close() {
    this.isClosed = true;
    clearInterval(this.#timer);
    const text = "the client is closed; a write without an answer may still take effect";
    for (const connection of this.#open) connection.end(new Rs2pError("unreachable", text));
  }
}

/** One connection. The n-th answer belongs to the n-th command. */
class Connection {
  /** @type {{ resolve: (answer: Answer) => void, reject: (error: Error) => void }[]} */
  #waiting = [];
  /** Lines that wait for the node's id. @type {string[] | undefined} */
  #held;
  /** Why it has ended. @type {Rs2pError | undefined} */
  error;
  /** @type {(event: Answer) => void} */
  onEvent = () => {};
  /** @type {(error: Rs2pError) => void} */
  onEnd = () => {};

  /** @param {string} path @param {string} [id] */
  constructor(path, id) {
    const fail = (/** @type {string} */ text) => this.end(new Rs2pError("unreachable", text));
    let rest = "";
    this.socket = net.connect(path).setEncoding("utf8");
    this.socket.on("error", (error) => fail(`the node cannot be reached: ${error.message}`));
    this.socket.on("close", () => fail("the node has ended"));
    this.socket.on("data", (chunk) => {
      try {
        const lines = String(chunk).split("\n");
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? "";
        for (const line of lines) if (!this.error) this.#receive(parse(line));
      } catch (error) {
        this.end(new Rs2pError("failed", `the node's answer cannot be read: ${error}`));
      }
    });
    if (id === undefined) return;
    // A later node can have the same name, and so the same socket.
    this.ask(["id"]).then(
      (answer) => {
        if (answer.id !== id) return fail("the node has ended, and another one has its name");
        for (const line of this.#held ?? []) this.socket.write(line);
        this.#held = undefined;
      },
      (error) => this.end(error),
    );
    this.#held = [];
  }

  /** Rejects errors and partial replies. @param {string[]} words @returns {Promise<Answer>} */
  ask(words) {
    return new Promise((resolve, reject) => {
      if (this.error) throw this.error;
      // The node would not answer, and later answers would reach the wrong callers.
      if (words.length === 0) throw new Rs2pError("usage", "the command is empty");
      const line = `${JSON.stringify(words.map(String))}\n`;
      // The node would close the connection, which other commands share.
      if (Buffer.byteLength(line) > MAX_LINE)
        throw new Rs2pError("too_large", `the command is over the limit of ${MAX_LINE} bytes`);
      if (this.#held) this.#held.push(line);
      else this.socket.write(line);
      this.#waiting.push({ resolve, reject });
    });
  }

  end(error = closed()) {
    if (this.error) return;
    this.error = error;
    this.socket.destroy();
    for (const { reject } of this.#waiting.splice(0)) reject(error);
    this.onEnd(error);
  }

  /** @param {Answer} answer */
  #receive(answer) {
    if ("event" in answer) return this.onEvent(answer);
    const caller = this.#waiting.shift();
    const problem = answer.error ?? answer.incomplete;
    if (problem === undefined) caller?.resolve(answer);
    else caller?.reject(new Rs2pError(answer.kind ?? "failed", problem, answer));
  }
}

const closed = () => new Rs2pError("unreachable", "the client is closed");

/** Probes per timeout. */
const TICKS = 5;
const MAX_LINE = 34 << 20;

exports.Control = Control;
exports.Connection = Connection;
