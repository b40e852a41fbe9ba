"use strict";

const { decode, plainForm, valueWord } = require("./codec.js");
const { Rs2pError } = require("./error.js");
const { CALL, only } = require("./options.js");
const { Watch } = require("./watch.js");

/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { CallOptions } from "./options.js" */
/** @import { Supervisor } from "./supervisor.js" */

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
  #supervisor;

  /** @param {Control} control @param {Answer} description @param {Supervisor} [supervisor] */
  constructor(control, description, supervisor) {
    /** @protected */
    this.control = control;
    this.#supervisor = supervisor;
    /** The node that takes the calls. @type {string} */
    this.id = description.id;
    /** What `attach` takes. @type {string | undefined} */
    this.name = description.name;
    /** `HOST:PORT` on which the node listens. @type {string} */
    this.address = description.listen;
    /** The node's process, if this client has started it. */
    this.pid = supervisor?.pid;
    control.members.onNode = ({ id = this.id, listen = this.address }) => {
      this.id = id;
      this.address = listen;
    };
    if (supervisor) supervisor.onStart = () => (this.pid = supervisor.pid);
  }

  /**
   * Runs any command of the JSON interface, independently of other calls. It is never repeated.
   * @param {string[]} words
   */
  async command(...words) {
    const plain = this.control.members.isRemote ? undefined : "own";
    // Such a command would outlast this call on the shared connection.
    if (!plain && STREAMS.includes(`${words[0]}`))
      throw new Rs2pError(
        "usage",
        "by URL, use `watch`, `messages`, `lock` or `register` for this",
      );
    return plainForm(await this.control.ask({ words: words.map(String), writes: true, plain }));
  }

  /** Waits until the earlier reads, writes and sends are answered. @param {CallOptions} [options] */
  async flush(options) {
    await this.control.ask({ words: ["id"], keys: "earlier" }, only(options, CALL));
  }

  /** @param {CallOptions} [options] */
  async status(options) {
    return plainForm(await this.control.ask({ words: ["status"] }, only(options, CALL)));
  }

  /**
   * @param {CallOptions} [options]
   * @returns {Promise<{ id: string, addr: string, outgoing: boolean }[]>}
   */
  async peers(options) {
    return (await this.control.ask({ words: ["peers"] }, only(options, CALL))).peers;
  }

  /** @param {string} address @param {CallOptions} [options] @returns {Promise<string>} The peer's id. */
  async connect(address, options) {
    const words = ["connect", String(address)];
    return (await this.control.ask({ words }, only(options, CALL))).peer;
  }

  /** @param {string} id @param {CallOptions} [options] */
  async disconnect(id, options) {
    const words = ["disconnect", String(id)];
    await this.control.ask({ words, writes: true, keys: [] }, only(options, CALL));
  }

  /** Sends to all nodes. @param {unknown[]} packets @returns {Promise<string>} The message's id. */
  send(...packets) {
    return this.#send(["send"], packets);
  }

  /** Sends to the peers only. @param {unknown[]} packets @returns {Promise<string>} */
  whisper(...packets) {
    return this.#send(["whisper"], packets);
  }

  /** @param {string} id @param {unknown[]} packets @returns {Promise<string>} */
  sendTo(id, ...packets) {
    return this.#send(["send_to", String(id)], packets);
  }

  /**
   * Messages from now on. Throws `incomplete` if read late.
   * @param {CallOptions} [options] @returns {Promise<Watch<Message>>}
   */
  async messages(options) {
    const source = {
      words: ["watch_messages"],
      wants: (/** @type {Answer} */ { event, broadcasts }) =>
        event === "message" || (event === "missed" && !broadcasts),
    };
    return new Watch(this.control, source, (event) => {
      if (event.event === "missed")
        throw new Rs2pError("incomplete", "the reader is too slow: messages may be lost", event);
      const { id, sender, via, time, flag, exact, packets } = event;
      const reply = this.sendTo.bind(this, sender);
      return { id, sender, via, time, flag, packets: decode(exact ?? packets), reply };
    }).subscribe(only(options, CALL));
  }

  /**
   * All events from now on, as the JSON interface has them.
   * @param {CallOptions} [options] @returns {Promise<Watch<Answer>>}
   */
  async events(options) {
    return new Watch(this.control, { words: ["watch"] }, plainForm).subscribe(only(options, CALL));
  }

  /**
   * Releases the client's locks and registered keys, disconnects, and stops a node that this client
   * has started. Unanswered calls reject. So does this one if the node ends with a failure, such as
   * never having reached its network, or if it has crashed and no call has shown that.
   */
  async close() {
    this.#supervisor?.endRestarts();
    await this.control.close();
    await this.#supervisor?.stop(this.control.hasReportedLoss);
  }

  /** @param {string[]} command @param {unknown[]} packets @returns {Promise<string>} */
  async #send(command, packets) {
    const words = [...command, ...packets.map(valueWord)];
    return (await this.control.ask({ words, writes: true, keys: [] })).id;
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }
}

const STREAMS = ["watch", "watch_messages", "hold", "keep"];

exports.Mesh = Mesh;
