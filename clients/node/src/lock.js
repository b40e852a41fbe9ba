"use strict";

const { keyWord, timeWord } = require("./codec.js");
const { Rs2pError } = require("./error.js");

/** @import { Answer, Key } from "./codec.js" */
/** @import { Connection, Control } from "./control.js" */

/**
 * @typedef {object} LockOptions
 * @property {number} [lease] Milliseconds that the lock outlasts a dead holder; 30,000 by default.
 * @property {number} [wait] Milliseconds to wait; 0 tries once. There is no limit by default.
 * @property {AbortSignal} [signal] Cancels the wait.
 */

/** A lock, which the node renews until `release`. */
class Lock {
  #loss = new AbortController();
  #deadline = { monotonic: 0, wall: 0 };
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #release;
  #connection;
  #margin;
  /** The fencing token. Pass it to the resource, which rejects lower tokens than it has seen. */
  token = 0n;
  /** Set if the node granted the lock before it had reached its peers. @type {string | undefined} */
  warning;
  /**
   * Aborts when the work has to stop: the lock is lost, or a quarter of its lease is left.
   * @type {AbortSignal}
   */
  signal = this.#loss.signal;

  /** @private @param {Connection} connection @param {number} lease */
  constructor(connection, lease) {
    this.#connection = connection;
    this.#margin = lease / 4;
    connection.onEnd = (error) => this.#lose(error.message);
    connection.onEvent = (event) => {
      if (event.event === "lock_renewed") this.#extend(event);
      if (event.event === "lock_lost") this.#lose("it has expired, or its key was overwritten");
    };
  }

  /** @param {Control} control @param {Key} key @param {LockOptions} options */
  static async acquire(control, key, { lease = 30_000, wait = Infinity, signal } = {}) {
    signal?.throwIfAborted();
    const words = ["hold", keyWord(key), timeWord(lease)];
    if (wait !== Infinity) words.push(timeWord(wait));
    const lock = new Lock(control.connect(), lease);
    const cancel = () => lock.release().catch(() => {});
    signal?.addEventListener("abort", cancel);
    try {
      const grant = await lock.#connection.ask(words);
      signal?.throwIfAborted();
      lock.token = BigInt(grant.token);
      lock.warning = grant.warning ?? undefined;
      // A renewal can arrive together with the grant.
      if (lock.#deadline.wall === 0) lock.#extend(grant);
      lock.#check();
      lock.signal.throwIfAborted();
      return lock;
    } catch (error) {
      await cancel();
      throw signal?.aborted ? signal.reason : error;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  /** Milliseconds that the lock is certain to last, also in code that blocks the event loop. */
  get remaining() {
    if (this.signal.aborted || this.#release) return 0;
    const { monotonic, wall } = this.#deadline;
    return Math.max(0, Math.min(monotonic - performance.now(), wall - Date.now()));
  }

  /** Once false, it stays false, and `release` rejects: the work may have stopped early. */
  get held() {
    if (this.remaining > 0) return true;
    if (!this.#release) this.#lose("no renewal has arrived in time");
    return false;
  }

  /** Rejects with `lock_lost` unless the node confirms that the lock has lasted until now. */
  release() {
    return (this.#release ??= this.#unlock());
  }

  [Symbol.asyncDispose]() {
    return this.release();
  }

  async #unlock() {
    await this.#connection.ask(["unlock"]).catch((error) => this.#lose(error.message));
    clearTimeout(this.#timer);
    this.#connection.onEnd = () => {};
    this.#connection.end();
    this.signal.throwIfAborted();
  }

  /** @param {Answer} answer */
  #extend({ left_ms, until_ms }) {
    this.#deadline = { monotonic: performance.now() + left_ms, wall: until_ms };
    this.#schedule();
  }

  #schedule() {
    clearTimeout(this.#timer);
    // Timers ignore a suspended machine, so none is long. `setImmediate` runs after the renewals
    // that have arrived while the event loop was blocked.
    const delay = Math.max(1, Math.min(1000, this.remaining - this.#margin));
    this.#timer = setTimeout(() => setImmediate(() => this.#check()), delay).unref();
  }

  #check() {
    if (this.remaining > this.#margin) this.#schedule();
    else if (!this.#release) this.#lose("the node has not renewed it in time");
  }

  /** @param {string} reason */
  #lose(reason) {
    this.#loss.abort(new Rs2pError("lock_lost", `the lock is lost: ${reason}`));
  }
}

exports.Lock = Lock;
