"use strict";

const { MAX_STRING_LENGTH } = require("node:buffer").constants;
const { parse } = require("./codec.js");
const { Rs2pError, closed } = require("./error.js");

/** @import { Socket } from "node:net" */
/** @import { Answer } from "./codec.js" */
/** @import { Endpoint } from "./endpoint.js" */

/** The lines of one connection to a node, with the raw bytes that follow some of them. */
class Connection {
  /** @type {Socket | undefined} */
  #socket;
  #hangUp = () => {};
  /** What waits for the socket, or for the end of this tick. @type {(string | Buffer)[]} */
  #output = [];
  /** The received parts of the next line, or of the bytes of `#header`. @type {Buffer[]} */
  #parts = [];
  #size = 0;
  /** @type {Answer | undefined} */
  #header;
  #onLine;
  #onEnd;
  /** Why it has ended. @type {Rs2pError | undefined} */
  error;
  /** Rises with everything that arrives. */
  activity = 0;

  /**
   * @param {Endpoint} endpoint
   * @param {(answer: Answer) => void} onLine
   * @param {(error: Rs2pError) => void} onEnd Called once, and not before the constructor returns.
   */
  constructor(endpoint, onLine, onEnd) {
    this.#onLine = onLine;
    this.#onEnd = onEnd;
    try {
      this.#hangUp = endpoint.dial(
        (socket) =>
          this.#use(socket, endpoint.isRemote ? `the node at ${endpoint.name}` : "the node"),
        (error) => this.end(error),
      );
    } catch (error) {
      const text = `cannot connect to ${endpoint.name}: ${error}`;
      queueMicrotask(() => this.end(error instanceof Rs2pError ? error : unreachable(text)));
    }
  }

  /** Sends at the end of this tick, or at `flush`. @param {string | Buffer} data */
  write(data) {
    const last = this.#output.length - 1;
    const before = this.#output[last];
    if (typeof data === "string" && typeof before === "string" && before.length < MAX_JOINED)
      this.#output[last] = before + data;
    else if (this.#output.push(data) === 1) process.nextTick(() => this.flush());
  }

  /** Sends at once, unless earlier data waits. @param {string} line */
  writeNow(line) {
    if (this.#socket && !this.error && this.#output.length === 0) this.#socket.write(line);
    else this.write(line);
  }

  flush() {
    const socket = this.#socket;
    if (!socket || this.error || this.#output.length === 0) return;
    socket.cork();
    for (const data of this.#output.splice(0)) socket.write(data);
    socket.uncork();
  }

  end(error = closed()) {
    if (this.error) return;
    this.error = error;
    this.#hangUp();
    this.#socket?.destroy();
    this.#onEnd(error);
  }

  /** @param {Socket} socket @param {string} node */
  #use(socket, node) {
    this.#socket = socket;
    socket.on("error", (it) => this.end(unreachable(`${node} cannot be reached: ${it.message}`)));
    socket.on("close", () => this.end(unreachable(`${node} has ended`)));
    socket.on("data", (chunk) => {
      this.activity++;
      try {
        this.#receive(chunk);
      } catch (error) {
        this.end(new Rs2pError("failed", `the answer of ${node} cannot be read: ${error}`));
      }
    });
    if (this.error) socket.destroy();
    this.flush();
  }

  /** @param {Buffer} chunk */
  #receive(chunk) {
    let start = 0;
    while (!this.error) {
      const header = this.#header;
      if (!header && start === chunk.length) return;
      const end = header ? start + header.bytes - this.#size : chunk.indexOf(NEWLINE, start);
      if (end < 0 || end > chunk.length) return this.#keep(chunk.subarray(start));
      if (header) {
        this.#header = undefined;
        header.value = this.#take(chunk.subarray(start, end));
        start = end;
        this.#onLine(header);
        continue;
      }
      const answer = parse(
        this.#size === 0
          ? chunk.toString("utf8", start, end)
          : this.#take(chunk.subarray(start, end)).toString(),
      );
      start = end + 1;
      if (hasRawValue(answer)) this.#header = answer;
      else this.#onLine(answer);
    }
  }

  /** @param {Buffer} part */
  #keep(part) {
    if (part.length > 0) this.#parts.push(part);
    this.#size += part.length;
    if (this.#size > MAX_STRING_LENGTH) throw new RangeError("it is too long");
  }

  /** A copy, so that a small value does not keep a whole chunk in memory. @param {Buffer} last */
  #take(last) {
    this.#size = 0;
    return Buffer.concat([...this.#parts.splice(0), last]);
  }
}

/**
 * Refuses what would make the node close a connection that other commands share.
 * @param {string[]} words
 */
function encodeWords(words) {
  // The node would not answer, and later answers would reach the wrong callers.
  if (words.length === 0) throw new Rs2pError("usage", "the command is empty");
  const text = JSON.stringify(words);
  if (text.includes("\\ud") && !words.every((word) => word.isWellFormed()))
    throw new Rs2pError("usage", "an argument is not a well-formed string");
  if (text.length > MAX_LINE / 3 && Buffer.byteLength(text) > MAX_LINE)
    throw new Rs2pError("too_large", `the command is over the limit of ${MAX_LINE} bytes`);
  if (words.length > MAX_WORDS)
    throw new Rs2pError("too_large", `the command has over ${MAX_WORDS} words: split it`);
  return text;
}

/** The `bytes` of a progress event are only a count. @param {Answer} answer */
const hasRawValue = ({ bytes, call, event }) =>
  Number.isInteger(bytes) && bytes >= 0 && call !== undefined && event !== "progress";

const unreachable = (/** @type {string} */ text) => new Rs2pError("unreachable", text);

const NEWLINE = 10;
const MAX_JOINED = 1 << 16;
/** The node's limit, less room for the fields around the words. */
const MAX_LINE = (34 << 20) - 100;
const MAX_WORDS = 500_000;

exports.Connection = Connection;
exports.encodeWords = encodeWords;
