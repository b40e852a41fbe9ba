"use strict";

const { LocalEndpoint } = require("./endpoint.js");
const { Rs2pError } = require("./error.js");

/** @import { Program } from "./program.js" */

/** The node that a client has started. It reports a crash, and can start the node again. */
class Supervisor {
  /** @type {Program | undefined} */
  #program;
  /** Why the node does not run. @type {Rs2pError | undefined} */
  #crash;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #restarting;
  #isStopped = false;
  #launch;
  #restarts;
  #warn;
  endpoint = new LocalEndpoint("");
  /** @type {() => unknown} */
  onStart = () => {};

  /** @param {() => Program} launch @param {boolean} restarts @param {(text: string) => void} warn */
  constructor(launch, restarts, warn) {
    this.#launch = launch;
    this.#restarts = restarts;
    this.#warn = warn;
  }

  get pid() {
    return this.#program?.pid;
  }

  /** Returns the node's description. */
  async start() {
    const program = this.#launch();
    const ready = await program.description();
    this.#program = program;
    this.#crash = undefined;
    this.endpoint.name = ready.socket;
    this.onStart();
    program.reportTo(this.#warn);
    program.crash().then((error) => this.#onCrash(error, FIRST_DELAY));
    return ready;
  }

  /** Names the crash instead of the socket. @param {Rs2pError} error */
  explain(error) {
    if (!this.#crash || error.kind !== "unreachable") return error;
    const remedy = this.#restarts ? "it is started again" : "start it again, or use `restart`";
    return new Rs2pError("unreachable", `the node has crashed; ${remedy}. ${this.#crash.message}`);
  }

  endRestarts() {
    this.#restarts = false;
    clearTimeout(this.#timer);
  }

  /** @param {boolean} isLossKnown Whether the application has seen that the node was gone. */
  async stop(isLossKnown) {
    const isFirst = !this.#isStopped;
    this.#isStopped = true;
    await this.#restarting;
    await this.#program?.stop();
    if (this.#crash && isFirst && !isLossKnown)
      throw new Rs2pError("unreachable", `the node has crashed. ${this.#crash.message}`);
  }

  /** @param {Rs2pError} error @param {number} delay */
  #onCrash(error, delay) {
    this.#crash = error;
    this.#warn(error.message);
    if (!this.#restarts) return;
    const restart = () =>
      this.start().then(
        () => {},
        (error) => this.#onCrash(error, Math.min(2 * delay, MAX_DELAY)),
      );
    this.#timer = setTimeout(() => (this.#restarting = restart()), delay);
  }
}

/** Milliseconds before a restart. They double while the node fails to start. */
const FIRST_DELAY = 1000;
const MAX_DELAY = 30_000;

exports.Supervisor = Supervisor;
