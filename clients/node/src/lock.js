"use strict";

const { keyWord, timeWord } = require("./codec.js");
const { Rs2pError } = require("./error.js");
const { checkDuration, only } = require("./options.js");
const { afterInput, unref } = require("./platform.js");

/** @import { Call, Request } from "./call.js" */
/** @import { Answer, Key } from "./codec.js" */
/** @import { Control } from "./control.js" */

/**
 * @typedef {object} LockOptions
 * @property {number} [lease] Milliseconds that the lock outlasts a dead holder; 30,000 by default.
 * @property {number} [wait] Milliseconds to wait; 0 tries once. There is no limit by default.
 * @property {AbortSignal} [signal] Cancels the wait.
 */

/** A lock, which is renewed until `release`. In a ring, it outlives the member that granted it. */
class Lock {
  #loss = new AbortController();
  #deadline = { monotonic: 0, wall: 0 };
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {NodeJS.Timeout | undefined} */
  #renewal;
  /** @type {Promise<void> | undefined} */
  #release;
  /** The call `hold`, for which its node renews the lock. @type {Call | undefined} */
  #hold;
  /** @type {(error?: Rs2pError) => void} */
  #onHoldEnd = () => {};
  /** Whether any member renews and releases it. */
  #isShared = false;
  /** Whether this client renews it, and so ignores the renewals of `#hold`. */
  #renews = false;
  /** Why the latest renewal has failed. */
  #problem = "";
  #control;
  #key;
  #lease;
  /** The fencing token. Pass it to the resource, which rejects lower tokens than it has seen. */
  token = 0n;
  /** Set if the node granted the lock before it had reached its peers. @type {string | undefined} */
  warning;
  /**
   * Aborts when the work has to stop: the lock is lost, or a quarter of its lease is left.
   * @type {AbortSignal}
   */
  signal = this.#loss.signal;

  /** @private @param {Control} control @param {string} key @param {number} lease */
  constructor(control, key, lease) {
    this.#control = control;
    this.#key = key;
    this.#lease = control.lease(lease);
  }

  /** @param {Control} control @param {Key} key @param {LockOptions} [options] */
  static async acquire(control, key, options) {
    const { lease = 30_000, wait = Infinity, signal } = only(options, ["lease", "wait", "signal"]);
    checkDuration(wait);
    const [word, end] = [keyWord(key), performance.now() + Number(wait)];
    for (let late = 0; late < MAX_LATE_GRANTS; late++) {
      const left = late === 0 ? wait : Math.max(0, end - performance.now());
      try {
        return await Lock.#take(new Lock(control, word, lease), left, signal);
      } catch (error) {
        // This process was paused, or the grant was delayed. Nothing has run under it.
        if (signal?.aborted || !(error instanceof Rs2pError && error.kind === "lock_lost"))
          throw error;
      }
    }
    const text = "each grant of the lock has arrived too late: choose a longer lease";
    throw new Rs2pError("lock_lost", text);
  }

  /** @param {Lock} lock @param {number} wait @param {AbortSignal} [signal] */
  static async #take(lock, wait, signal) {
    lock.#hold = lock.#control.start(lock.#request(wait), { signal });
    await lock.#hold.reply;
    try {
      // The deadline counts from the request, which may have waited for long.
      if (lock.#renews && lock.remaining < lock.#lease / 2) await lock.#confirm(signal);
      signal?.throwIfAborted();
      lock.#check();
      lock.signal.throwIfAborted();
      if (lock.#renews) lock.#scheduleRenewal();
      return lock;
    } catch (error) {
      await lock.release().catch(() => {});
      throw signal?.aborted ? signal.reason : error;
    }
  }

  /** Milliseconds that the lock is certain to last, also in code that blocks the event loop. */
  get remaining() {
    return this.signal.aborted || this.#release ? 0 : this.#left();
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

  /** @param {number} wait @returns {Request} */
  #request(wait) {
    const end = performance.now() + wait;
    const left = () => (this.#hold ? Math.max(0, end - performance.now()) : wait);
    const words = ["hold", this.#key, timeWord(this.#lease)];
    return {
      words: () => (wait === Infinity ? words : [...words, timeWord(left())]),
      patience: wait,
      persists: this.#control.isLazy,
      stream: {
        holds: true,
        onLine: (answer) => this.#onLine(answer),
        onEnd: (error) => this.#onEnd(error),
        departure: () => (!this.#hold?.hasReplied ? "cancel" : this.#isShared ? "abandon" : "stay"),
      },
    };
  }

  /** @param {Answer} answer */
  #onLine(answer) {
    if (answer.reply) this.#onGrant(answer);
    if (answer.event === "lock_renewed" && !this.#renews) this.#extendFromNow(answer);
    if (answer.event === "lock_lost") this.#lose("it has expired, or its key was overwritten");
  }

  /** @param {Answer} grant */
  #onGrant(grant) {
    this.token = BigInt(grant.token);
    this.warning = grant.warning ?? undefined;
    this.#isShared = this.#hold?.link?.isRing === true && this.#control.keepsLocks;
    // The age of an own request is certain, however the clocks of two machines differ.
    this.#renews = this.#isShared && this.#control.members.isRemote;
    if (this.#renews) this.#extendFrom(this.#hold?.sentAt ?? 0, grant);
    else this.#extendFromNow(grant);
    this.#control.holders.add(this.#onClose);
  }

  /** @param {Rs2pError} [error] */
  #onEnd(error) {
    this.#onHoldEnd(error);
    if (!error) return;
    if (!this.#isShared) return this.#lose(error.message);
    if (this.#renews) return;
    this.#renews = true;
    this.#scheduleRenewal();
  }

  #onClose = () => {
    if (!this.#release) this.#lose("the client is closed");
    return this.release();
  };

  async #unlock() {
    clearTimeout(this.#timer);
    clearTimeout(this.#renewal);
    const hold = this.#hold;
    const isRunning = hold !== undefined && !hold.isOver;
    const ended = new Promise((resolve) => (this.#onHoldEnd = resolve));
    hold?.cancel();
    const isReleased = isRunning && (await ended) === undefined;
    if (!isReleased && this.#isShared) await this.#releaseAnywhere(isRunning);
    this.#control.holders.delete(this.#onClose);
    this.signal.throwIfAborted();
  }

  /** @param {boolean} mayBeReleased Whether an earlier attempt may have succeeded. */
  async #releaseAnywhere(mayBeReleased) {
    const timeout = Math.min(this.#left(), this.#control.members.timeout);
    if (timeout < 1) return this.#lose("its lease has ended");
    const words = ["lock_release", this.#key, `${this.token}`];
    const call = this.#control.start({ words, releases: true }, { timeout });
    await call.reply.catch((error) => {
      const isRepeated = mayBeReleased || call.attempts > 1;
      if (error.kind !== "conflict")
        this.#control.members.warn(`a lock may stay until it expires: ${error.message}`);
      if (error.kind !== "conflict" || !isRepeated) this.#lose(error.message);
    });
  }

  #scheduleRenewal() {
    if (this.#release || this.signal.aborted) return;
    // A renewal gives nine tenths of the lease, so this is every quarter.
    const delay = Math.max(Math.min(250, this.#lease / 20), this.#left() - 0.65 * this.#lease);
    this.#renewal = setTimeout(() => this.#renew(), Math.min(delay, MAX_DELAY));
  }

  async #renew() {
    // Only a conflict is final. After other errors, the next attempt can succeed in time.
    await this.#confirm().catch((error) => (this.#problem = `: ${error.message}`));
    this.#scheduleRenewal();
  }

  /** Renews the lock through any member. @param {AbortSignal} [signal] */
  async #confirm(signal) {
    const words = ["lock_renew", this.#key, `${this.token}`];
    const call = this.#control.start({ words, renews: true }, { signal });
    const { members } = this.#control;
    const slow = setTimeout(() => members.doubt(call.link), Math.min(this.#lease / 6, MAX_DELAY));
    try {
      const answer = await call.reply;
      this.#extendFrom(call.sentAt, answer);
      this.#problem = "";
    } catch (error) {
      if (!(error instanceof Rs2pError && error.kind === "conflict")) throw error;
      // A renewal can cross the release.
      if (!this.#release) this.#lose(error.message);
    } finally {
      clearTimeout(slow);
    }
  }

  /** @param {number} start By `performance.now`. @param {Answer} answer */
  #extendFrom(start, { left_ms }) {
    const monotonic = start + left_ms;
    this.#deadline = { monotonic, wall: Date.now() + monotonic - performance.now() };
  }

  /** @param {Answer} answer */
  #extendFromNow({ left_ms, until_ms }) {
    const wall = until_ms + (this.#hold?.link?.clockOffset ?? 0);
    this.#deadline = { monotonic: performance.now() + left_ms, wall };
  }

  #left() {
    const { monotonic, wall } = this.#deadline;
    return Math.max(0, Math.min(monotonic - performance.now(), wall - Date.now()));
  }

  #check() {
    if (this.#release) return;
    const spare = this.remaining - this.#lease / 4;
    if (spare <= 0) return this.#lose(`the node has not renewed it in time${this.#problem}`);
    // Timers ignore a suspended machine, so none is long. The check runs after the renewals
    // that have arrived while the event loop was blocked.
    const check = () => afterInput(() => this.#check());
    this.#timer = unref(setTimeout(check, Math.max(1, Math.min(1000, spare))));
  }

  /** @param {string} reason */
  #lose(reason) {
    this.#loss.abort(new Rs2pError("lock_lost", `the lock is lost: ${reason}`));
  }
}

/** After so many grants that have arrived too late to be of use, the lease counts as too short. */
const MAX_LATE_GRANTS = 3;
/** Longer timers would fire at once. */
const MAX_DELAY = 2 ** 30;

exports.Lock = Lock;
