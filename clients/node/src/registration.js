"use strict";

const { keyWord, secondsWord, valueIn, valueWord } = require("./codec.js");
const { Rs2pError, allow, closed } = require("./error.js");
const { Holder, LATE_RELEASE, PAUSE, awaitBegin } = require("./holder.js");

/** @import { Request } from "./call.js" */
/** @import { Key } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { Link } from "./link.js" */
/** @import { CallOptions } from "./options.js" */

/** A key that ends with its holder. It is written again if it has expired during an outage. */
class Registration {
  #loss = new AbortController();
  /** Settles when no write is under way any more. @type {Promise<unknown>} */
  #writing = Promise.resolve();
  /** When the last write that a node has confirmed was sent. */
  #sentAt = 0;
  #mayExist = false;
  /** @type {Promise<void> | undefined} */
  #closing;
  #holder;
  #control;
  #key;
  #value;
  #time;
  #period;
  /**
   * Aborts if the key is no longer renewed before `close`, as when it was replaced or deleted.
   * @type {AbortSignal}
   */
  signal = this.#loss.signal;

  /** @private @param {Control} control @param {string} key @param {string} value @param {number} expire */
  constructor(control, key, value, expire) {
    this.#holder = new Holder(control);
    this.#control = control;
    this.#key = key;
    this.#value = value;
    this.#time = secondsWord(expire);
    this.#period = Math.max(expire, 1000);
  }

  /**
   * @param {Control} control @param {Key} key @param {unknown} value @param {number} expire
   * @param {CallOptions} options
   */
  static async open(control, key, value, expire, options) {
    const registration = new Registration(control, keyWord(key), valueWord(value), expire);
    control.admit(options);
    control.holders.add(registration.#onClose);
    try {
      const written = registration.#write(registration.#words());
      registration.#writing = written.catch(() => {});
      await awaitBegin(written, options);
      if (registration.#closing) throw closed();
    } catch (error) {
      registration.close().catch(() => {});
      throw error;
    }
    registration.#keepRenewing();
    return registration;
  }

  /** Deletes the key, unless another value has replaced it. If this rejects, the key expires. */
  close() {
    return (this.#closing ??= this.#delete().finally(() => this.#end()));
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /** @param {string} [reason] */
  #onClose = (reason) => {
    if (reason && !this.#closing) this.#loss.abort(new Rs2pError("failed", reason));
    return this.close();
  };

  async #keepRenewing() {
    const holder = this.#holder;
    await holder.pause(this.#period / 4);
    while (!holder.isOver) {
      const renewal = this.#renew().catch((/** @type {Rs2pError} */ error) => error);
      this.#writing = renewal;
      const error = await renewal;
      if (error && !holder.isOver && holder.isFinal(error)) return this.#lose(error);
      await holder.pause(error ? PAUSE : this.#sentAt + this.#period / 4 - performance.now());
    }
  }

  async #renew() {
    let isUnbroken = false;
    const words = (/** @type {Link} */ link) => {
      // Without an outage, an absent key was deleted on purpose. After one, it may have expired.
      isUnbroken =
        link === this.#holder.link && performance.now() - this.#sentAt < this.#period / 2;
      return this.#words(isUnbroken ? "--renew" : "--resume");
    };
    try {
      await this.#write(words);
    } catch (thrown) {
      const error = /** @type {Rs2pError} */ (thrown);
      // A node that was frozen can get to a renewal when the key has expired.
      const isInTime = performance.now() - this.#sentAt < this.#period;
      if (error.kind !== "conflict" || (isUnbroken && isInTime)) throw error;
      const read = await this.#holder.ask({ words: ["get", this.#key] }, this.#period / 6);
      const found = valueIn(read.answer);
      if (found !== undefined && valueWord(found) !== this.#value) throw error;
      // The key has expired, or the last `sync` node has its lease, which runs out.
      throw new Rs2pError("incomplete", error.message);
    }
  }

  /** @param {Request["words"]} words */
  async #write(words) {
    const { sentAt, link } = await this.#holder.ask({ words }, this.#period / 6);
    this.#mayExist = true;
    this.#sentAt = sentAt;
    this.#holder.attend(link);
  }

  /** @param {string[]} options */
  #words(...options) {
    return ["keep", this.#key, this.#value, this.#time, ...options, "--once"];
  }

  /** @param {Rs2pError} error */
  #lose({ kind, message, answer }) {
    const text = `a registered key is no longer renewed: ${message}`;
    this.#mayExist = false;
    this.#end();
    this.#control.members.warn(text);
    this.#loss.abort(new Rs2pError(kind, text, answer));
  }

  #end() {
    this.#holder.attend(undefined);
    this.#control.holders.delete(this.#onClose);
  }

  async #delete() {
    const { call } = this.#holder;
    this.#holder.stop();
    // A write that a node has is not cancelled: it could take effect after the deletion.
    if (!call?.link) call?.cancel();
    await this.#writing;
    if (!this.#mayExist) return;
    // The condition makes this safe to repeat. On `sync`, the key can have another member's lease.
    const deletion = ["set_if", this.#key, this.#value, valueWord(null)];
    const words = (/** @type {Link} */ link) => (link.isRing ? deletion : [...deletion, "--force"]);
    await this.#holder.ask({ words, releases: true }, LATE_RELEASE).catch(allow("conflict"));
  }
}

exports.Registration = Registration;
