"use strict";

const { decode, valueWord } = require("./codec.js");
const { Rs2pError } = require("./error.js");
const { Watch } = require("./watch.js");

/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { Program } from "./program.js" */

/**
 * @typedef {object} Message
 * @property {string} id
 * @property {string} sender Verified only in a network whose members sign.
 * @property {string} via The peer that has delivered it.
 * @property {number} time Seconds since 1970.
 * @property {number | null} flag The sub-flag: 0 for a broadcast, 2 for a whisper.
 * @property {any[]} packets
 * @property {(...packets: unknown[]) => Promise<string>} reply Sends to the sender only.
 */

/** A node with peers and messages. It keeps the process running until `close`. */
class Mesh {
  #program;

  /** @param {Control} control @param {Answer} description @param {Program} [program] */
  constructor(control, description, program) {
    /** @protected */
    this.control = control;
    this.#program = program;
    /** @type {string} */
    this.id = description.id;
    /** What `attach` takes. @type {string | undefined} */
    this.name = description.name;
    /** `HOST:PORT` on which the node listens. @type {string} */
    this.address = description.listen;
    /** The node's process, if this client has started it. */
    this.pid = program?.pid;
  }

  /** Runs any command of the JSON interface, on a connection of its own. @param {string[]} words */
  async command(...words) {
    const connection = this.control.connect();
    return connection.ask(words).finally(() => connection.end());
  }

  /** Runs a command after the earlier ones. @protected @param {string[]} words */
  async ask(words) {
    return this.control.shared("commands").ask(words);
  }

  /** Waits until the earlier reads, writes and sends are answered. */
  async flush() {
    await this.ask(["id"]);
  }

  status() {
    return this.command("status");
  }

  /** @returns {Promise<{ id: string, addr: string, outgoing: boolean }[]>} */
  async peers() {
    return (await this.command("peers")).peers;
  }

  /** @param {string} address @returns {Promise<string>} The peer's id. */
  async connect(address) {
    return (await this.command("connect", address)).peer;
  }

  /** @param {string} id */
  async disconnect(id) {
    await this.ask(["disconnect", id]);
  }

  /** Sends to all nodes. @param {unknown[]} packets @returns {Promise<string>} The message's id. */
  async send(...packets) {
    return (await this.ask(["send", ...packets.map(valueWord)])).id;
  }

  /** Sends to the peers only. @param {unknown[]} packets @returns {Promise<string>} */
  async whisper(...packets) {
    return (await this.ask(["whisper", ...packets.map(valueWord)])).id;
  }

  /** @param {string} id @param {unknown[]} packets @returns {Promise<string>} */
  async sendTo(id, ...packets) {
    return (await this.ask(["send_to", id, ...packets.map(valueWord)])).id;
  }

  /** Messages from now on. Throws `incomplete` if read late. @returns {Promise<Watch<Message>>} */
  async messages() {
    return new Watch(this.control, (event) => {
      if (event.event === "missed" && !event.broadcasts)
        throw new Rs2pError("incomplete", "the reader is too slow: messages may be lost", event);
      if (event.event !== "message") return undefined;
      const { id, sender, via, time, flag, exact, packets } = event;
      const reply = this.sendTo.bind(this, sender);
      return { id, sender, via, time, flag, packets: decode(exact ?? packets), reply };
    }).subscribe();
  }

  /** All events from now on, as the JSON interface has them. @returns {Promise<Watch<Answer>>} */
  async events() {
    return new Watch(this.control, (event) => event).subscribe();
  }

  /**
   * Disconnects, and stops a node that this client has started. Unanswered calls reject, and so
   * does this one if the node ends with a failure, such as never having reached its network.
   */
  async close() {
    this.control.close();
    await this.#program?.stop();
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }
}

exports.Mesh = Mesh;
