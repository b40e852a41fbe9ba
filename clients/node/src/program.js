"use strict";

const { spawn } = require("node:child_process");
const { Rs2pError } = require("./error.js");

/** @import { Answer } from "./codec.js" */

/** A process of `rs2p`. Its standard input is a pipe, which ends with this process at the latest. */
class Program {
  #child;
  #timeout;
  #log = "";
  /** Why the process has ended. @type {Promise<Rs2pError>} */
  #ended;

  /** @param {string | undefined} program @param {string[]} args @param {number} timeout */
  constructor(program, args, timeout) {
    if (!(timeout >= 1 && timeout < 2 ** 30))
      throw new Rs2pError("usage", "`timeout` is out of range");
    const { RS2P_BIN, ...env } = process.env;
    const file = program || RS2P_BIN || "rs2p";
    // Detached, so that a handler of Ctrl-C can still use the node.
    const child = (this.#child = spawn(file, args, { env, detached: true, windowsHide: true }));
    this.#timeout = timeout;
    this.pid = child.pid;
    this.#ended = new Promise((resolve) => {
      child.on("error", ({ message }) =>
        resolve(new Rs2pError("no_program", `${message}. ${INSTALL}`)),
      );
      child.on("close", (status, signal) => {
        const text = `${file} has ended (${signal ?? `status ${status}`}): ${this.#log.trim()}`;
        resolve(new Rs2pError(KINDS[status ?? 0] ?? "failed", text));
      });
    });
    child.stderr
      .setEncoding("utf8")
      .on("data", (text) => (this.#log = (this.#log + text).slice(-4096)));
  }

  /** The first line, which describes a node. Later output is dropped. @returns {Promise<Answer>} */
  async description() {
    const output = this.#child.stdout.setEncoding("utf8");
    let timer;
    try {
      const line = await new Promise((resolve, reject) => {
        let text = "";
        output.on(
          "data",
          (chunk) => (text += chunk).includes("\n") && resolve(text.split("\n")[0]),
        );
        this.#ended.then(reject);
        const error = new Rs2pError(
          "unresponsive",
          `rs2p has not answered for ${this.#timeout} ms`,
        );
        timer = setTimeout(() => setImmediate(reject, error), this.#timeout);
      });
      const answer = line.startsWith("{") ? JSON.parse(line) : {};
      if (answer.error) throw new Rs2pError(answer.kind ?? "failed", answer.error, answer);
      if (answer.socket) return answer;
      throw new Rs2pError(
        "unsupported",
        `the node names no control socket: is it older than this client? ${this.#log}`,
      );
    } catch (error) {
      this.#child.kill("SIGKILL");
      throw error;
    } finally {
      clearTimeout(timer);
      output.removeAllListeners("data").resume();
    }
  }

  /** Ends the process. Rejects if it fails while it stops, or has to be killed. */
  async stop() {
    const child = this.#child;
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.stdin.destroy();
    // A member of a ring may first hand over its records.
    const timer = setTimeout(() => child.kill("SIGKILL"), 2 * this.#timeout);
    const error = await this.#ended;
    clearTimeout(timer);
    if (child.killed) throw new Rs2pError("unresponsive", "the node did not stop, and was killed");
    if (child.exitCode) throw error;
  }
}

/** By exit status. @type {Record<number, string>} */
const KINDS = { 2: "usage", 3: "unreachable", 8: "other_network" };

const INSTALL =
  "Install rs2p with `cargo install --locked --path crates/cli` in its repository, or from its " +
  "Python wheel. Put it on PATH, or give its path in RS2P_BIN or the option `program`";

exports.Program = Program;
