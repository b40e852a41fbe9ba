"use strict";

const { Backlog } = require("./backlog.js");
const { Rs2pError, closed, isPassing } = require("./error.js");
const { backOff } = require("./members.js");
const { onAbort } = require("./options.js");

/** @import { Call, Request } from "./call.js" */
/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { CallOptions } from "./options.js" */
/** @import { View } from "./view.js" */

/**
 * @typedef {object} Source
 * @property {Request["words"]} words
 * @property {boolean} [hasKeys] It watches keys, so only the latest change of each has to wait.
 * @property {(event: Answer) => boolean} [wants] Other events take no room.
 * @property {View} [view] It continues after a gap.
 */

/**
 * A subscription for one `for await` loop. It ends when it or its client is closed, and throws if
 * it cannot continue, or if its signal aborts.
 * @template T
 */
class Watch {
  #backlog = new Backlog();
  #wake = () => {};
  #isClosed = false;
  /** Whether the reader has to make room before the watch can continue. */
  #isFull = false;
  /** Thrown after the waiting events. @type {{ error: unknown } | undefined} */
  #failure;
  /** @type {Call | undefined} */
  #call;
  /** Subscriptions since the last one that has caught up. */
  #attempts = 0;
  #unlisten = () => {};
  #control;
  #source;
  #items;

  /** @param {Control} control @param {Source} source @param {(event: Answer) => T} convert */
  constructor(control, source, convert) {
    this.#control = control;
    this.#source = source;
    this.#items = this.#read(convert);
  }

  /** Called once, by the client. @param {CallOptions} options */
  async subscribe({ signal, timeout } = {}) {
    const call = this.#start({ signal, timeout });
    if (signal) this.#unlisten = onAbort(signal, () => this.#abort(signal.reason));
    const late = () => new Rs2pError("timeout", `the watch has not begun within ${timeout} ms`);
    const timer = timeout && setTimeout(() => this.#abort(late()), timeout);
    try {
      const persists = this.#control.isLazy && this.#source.view && timeout === undefined;
      await call.reply.catch((error) => {
        if (!(persists && this.#isActive() && isPassing(error))) throw error;
        this.#onGap(error);
      });
      // A write that follows this call must not count as one of the current values.
      while (this.#source.view?.isQuiet && this.#isActive()) await this.#change();
      if (this.#source.view?.isQuiet) throw this.#failure ? this.#failure.error : closed();
      return this;
    } catch (error) {
      this.close();
      throw signal?.aborted ? signal.reason : error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** @returns {Promise<IteratorResult<T, void>>} */
  next() {
    return this.#items.next();
  }

  /** @returns {AsyncGenerator<T, void>} */
  [Symbol.asyncIterator]() {
    return this.#items;
  }

  close() {
    this.#isClosed = true;
    this.#stop();
  }

  #isActive() {
    return !this.#isClosed && !this.#failure && !this.#control.isClosed;
  }

  #change() {
    return new Promise((resolve) => (this.#wake = () => resolve(undefined)));
  }

  /** @param {CallOptions} [options] */
  #start(options) {
    const { words, view } = this.#source;
    /** @type {Request["stream"]} */
    const stream = {
      onLine: (answer) => answer.event && this.#onEvent(answer),
      onEnd: (error) => this.#onGap(error),
      departure: () => (view || !this.#call?.hasReplied ? "cancel" : "stay"),
    };
    return (this.#call = this.#control.start({ words, stream }, options));
  }

  /** @param {Answer} event */
  #onEvent(event) {
    const { hasKeys, wants, view } = this.#source;
    if (wants && !wants(event)) return;
    if (event.event === "caught_up") this.#attempts = 0;
    const isGap = event.event === "missed" && (event.reason || view);
    let hasRoom = true;
    if (!hasKeys) this.#backlog.push(event);
    else if (!view) hasRoom = this.#backlog.pushChange(event);
    else if (!isGap) for (const it of view.apply(event)) hasRoom = this.#backlog.pushChange(it);
    this.#wake();
    if (!isGap && hasRoom) return;
    this.#isFull = !hasRoom;
    const reason = event.reason ?? "the reader is too slow: changes were dropped";
    if (!isGap && !view) this.#backlog.pushChange({ event: "missed", count: 0, reason });
    this.#call?.giveUp(new Rs2pError("incomplete", reason, isGap ? event : {}));
  }

  /** @param {Rs2pError} error */
  async #onGap(error) {
    const { view } = this.#source;
    if (!this.#isActive()) return this.#wake();
    if (!view || !isPassing(error)) return this.#fail(error);
    for (const event of view.interrupt(error.message)) this.#backlog.pushChange(event);
    this.#wake();
    do await this.#control.members.pause(backOff(this.#attempts++));
    while (this.#isFull && !this.#backlog.isEmpty && this.#isActive());
    this.#isFull = false;
    if (this.#isActive()) this.#start().reply.catch((error) => this.#onGap(error));
    else this.#wake();
  }

  /** @param {unknown} error */
  #abort(error) {
    this.#backlog = new Backlog();
    this.#fail(error);
  }

  /** @param {unknown} error */
  #fail(error) {
    this.#failure ??= { error };
    this.#stop();
  }

  #stop() {
    this.#unlisten();
    const error = this.#failure?.error;
    this.#call?.giveUp(
      error instanceof Rs2pError ? error : new Rs2pError("failed", "it is closed"),
    );
    this.#wake();
  }

  /** @param {(event: Answer) => T} convert @returns {AsyncGenerator<T, void>} */
  async *#read(convert) {
    try {
      while (!this.#isClosed && !this.#control.isClosed) {
        const event = this.#backlog.shift();
        if (event) yield convert(event);
        else if (this.#failure) throw this.#failure.error;
        else await this.#change();
      }
    } catch (error) {
      // A generator that has thrown would end normally at the next call.
      this.#items = failing(error, (items) => (this.#items = items));
      throw error;
    } finally {
      this.close();
    }
  }
}

/**
 * Throws at the first call, and installs its successor.
 * @param {unknown} error @param {(items: AsyncGenerator<never, void>) => void} install
 * @returns {AsyncGenerator<never, void>}
 */
async function* failing(error, install) {
  install(failing(error, install));
  yield Promise.reject(error);
}

exports.Watch = Watch;
