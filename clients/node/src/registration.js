"use strict";

const { keyWord, timeWord, valueIn, valueWord } = require("./codec.js");
const { Rs2pError, allow, isPassing } = require("./error.js");
const { backOff } = require("./members.js");
const { unref } = require("./platform.js");

/** @import { Call, Request } from "./call.js" */
/** @import { Answer, Key } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { CallOptions } from "./options.js" */

/** A key that ends with its holder. It is written again if it has expired during an outage. */
class Registration {
  #loss = new AbortController();
  /** The call `keep`, for which its node renews the key. @type {Call | undefined} */
  #keep;
  /** @type {(error?: Rs2pError) => void} */
  #onKeepEnd = () => {};
  /** Fires if a renewal is overdue. @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #closing;
  #control;
  #key;
  #value;
  #expire;
  /**
   * Aborts if the key is no longer renewed before `close`, as when it was replaced or deleted.
   * @type {AbortSignal}
   */
  signal = this.#loss.signal;

  /** @private @param {Control} control @param {string} key @param {string} value @param {number} expire */
  constructor(control, key, value, expire) {
    this.#control = control;
    this.#key = key;
    this.#value = value;
    this.#expire = expire;
  }

  /**
   * @param {Control} control @param {Key} key @param {unknown} value @param {number} expire
   * @param {CallOptions} options
   */
  static async open(control, key, value, expire, options) {
    const registration = new Registration(control, keyWord(key), valueWord(value), expire);
    await registration.#start(options);
    return registration;
  }

  /** Deletes the key, unless another value has replaced it. If this rejects, the key expires. */
  close() {
    return (this.#closing ??= this.#delete().finally(() => {
      this.#control.holders.delete(this.#onClose);
    }));
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  #onClose = () => this.close();

  /** @param {CallOptions} [options] @param {string[]} [flags] */
  #start(options, flags = []) {
    /** @type {Request} */
    const request = {
      words: ["keep", this.#key, this.#value, timeWord(this.#expire), ...flags],
      isNew: true,
      stream: {
        holds: true,
        onLine: (answer) => this.#onLine(answer),
        onEnd: (error) => this.#onEnd(error),
        // `cancel` would delete the key, also after another member has written it.
        departure: () => "abandon",
      },
    };
    return (this.#keep = this.#control.start(request, options)).reply;
  }

  /** @param {Answer} answer */
  #onLine(answer) {
    if (answer.reply) this.#control.holders.add(this.#onClose);
    if (answer.event === "key_lost")
      this.#lose(new Rs2pError("conflict", "it was replaced or deleted"));
    clearTimeout(this.#timer);
    const doubt = () => this.#control.members.doubt(this.#keep?.link);
    this.#timer = unref(setTimeout(doubt, Math.min(this.#expire / 2, 2 ** 30)));
  }

  /** @param {Rs2pError} [error] */
  #onEnd(error) {
    clearTimeout(this.#timer);
    this.#onKeepEnd(error);
    this.#restore();
  }

  async #restore() {
    const isWanted = () => !this.#closing && !this.signal.aborted;
    for (let attempt = 0; isWanted(); attempt++) {
      await this.#control.members.pause(backOff(attempt));
      try {
        // Another client may have replaced the key while no node could report that.
        const found = isWanted() ? await this.#read() : undefined;
        if (isWanted() && found !== undefined && valueWord(found) !== this.#value)
          return this.#lose(new Rs2pError("conflict", "it was replaced"));
        // Nodes up to 0.1.2 cannot compare and write in one step.
        const kept = isWanted() && (await this.#start({}, ["--resume"]).catch(allow("usage")));
        return kept ?? (isWanted() && (await this.#start()));
      } catch (thrown) {
        const error = /** @type {Rs2pError} */ (thrown);
        const isGone = this.#control.isFinal && error.kind === "unreachable";
        // A conflict is the lease of the last `sync` node, which runs out.
        const isFinal = isGone || !(isPassing(error) || error.kind === "conflict");
        if (isWanted() && isFinal) this.#lose(error);
      }
    }
  }

  async #read() {
    return valueIn(await this.#control.ask({ words: ["get", this.#key], renews: true }));
  }

  /** @param {Rs2pError} error */
  #lose({ kind, message, answer }) {
    const text = `a registered key is no longer renewed: ${message}`;
    this.#control.members.warn(text);
    this.#control.holders.delete(this.#onClose);
    this.#loss.abort(new Rs2pError(kind, text, answer));
  }

  async #delete() {
    clearTimeout(this.#timer);
    const keep = this.#keep;
    if (keep?.hasReplied && !keep.isOver) {
      const ended = new Promise((resolve) => (this.#onKeepEnd = resolve));
      keep.cancel();
      if ((await ended) === undefined) return;
    }
    keep?.giveUp(new Rs2pError("failed", "the registration is closed"));
    if (this.signal.aborted) return;
    // The condition makes this safe to repeat. On `sync`, the key can have another member's lease.
    const words = ["set_if", this.#key, this.#value, valueWord(null)];
    await this.#control
      .ask({ words: (link) => (link.isRing ? words : [...words, "--force"]), releases: true })
      .catch(allow("conflict"));
  }
}

exports.Registration = Registration;
