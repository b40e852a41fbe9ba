"use strict";

const { Rs2pError } = require("./error.js");

/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */

/**
 * A subscription for one `for await` loop. It ends when it or its client is closed, and throws if
 * the node fails. A slow reader stops the connection, so the node's limits apply.
 * @template T
 */
class Watch {
  /** @type {Answer[]} */
  #queue = [];
  #wake = () => {};
  #isClosed = false;
  /** @type {unknown} */
  #failure;
  #connection;
  #items;

  /** @param {Control} control @param {(event: Answer) => T | undefined} convert */
  constructor(control, convert) {
    const connection = (this.#connection = control.connect());
    connection.onEnd = () => this.#wake();
    connection.onEvent = (event) => {
      this.#queue.push(event);
      connection.socket.pause();
      this.#wake();
    };
    this.#items = this.#read(control, convert);
  }

  /** Called once, by the client. @param {string[]} words */
  async subscribe(...words) {
    await this.#connection.ask(["watch", ...words]).catch((error) => {
      this.close();
      throw error;
    });
    return this;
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
    this.#connection.end();
  }

  /** @param {Control} control @param {(event: Answer) => T | undefined} convert */
  async *#read(control, convert) {
    try {
      if (this.#failure) throw this.#failure;
      while (!this.#isClosed && !control.isClosed) {
        const event = this.#queue.shift();
        if (event) {
          const item = convert(event);
          if (item !== undefined) yield item;
          // The node ends such a subscription, but leaves its connection open.
          if (event.event === "missed" && event.reason)
            throw new Rs2pError("incomplete", event.reason, event);
        } else {
          if (this.#connection.error) throw this.#connection.error;
          this.#connection.socket.resume();
          await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
        }
      }
    } catch (error) {
      // A generator that has thrown would end normally at the next call.
      this.#failure = error;
      this.#items = this.#read(control, convert);
      throw error;
    } finally {
      this.close();
    }
  }
}

exports.Watch = Watch;
