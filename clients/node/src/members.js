"use strict";

const { Call } = require("./call.js");
const { Rs2pError, closed, isPassing } = require("./error.js");
const { Link } = require("./link.js");

/** @import { Answer } from "./codec.js" */
/** @import { Endpoint } from "./endpoint.js" */

/**
 * @typedef {object} MemberOptions
 * @property {(text: string) => void} [onWarning]
 * @property {boolean} [acceptsEmpty] A restarted node is accepted although its data may be gone.
 * @property {(error: Rs2pError) => Rs2pError} [explain] Adds why the node does not run.
 */

/** Chooses the node that takes the calls: the local one, or a ready member among several URLs. */
class Members {
  /** All open links, also those that only finish their calls. @type {Set<Link>} */
  #links = new Set();
  /** A member that is not ready, in case there is no other. @type {Link | undefined} */
  #fallback;
  /** @type {Map<Endpoint, Promise<void>>} */
  #dials = new Map();
  /** Why endpoints have failed in this search. @type {Map<Endpoint, Rs2pError>} */
  #errors = new Map();
  /** @type {Set<Call>} */
  #waiting = new Set();
  /** @type {Set<() => void>} */
  #sleepers = new Set();
  /** The nodes that have taken calls. @type {Set<string>} */
  #ids = new Set();
  /** @type {Set<string>} */
  #warned = new Set();
  /** By URL: the first consistent ring that a member has named. @type {string | undefined} */
  #ring;
  #isSearching = false;
  /** Calls wait while the client tries each other member once. */
  #isMoving = false;
  #isDoubted = false;
  #isClosed = false;
  /** @type {Link | undefined} */
  #current;
  #endpoints;
  #options;
  /** The link that has taken calls last, even if it has ended. @type {Link | undefined} */
  latest;
  /** Why calls have to wait. @type {Rs2pError | undefined} */
  problem;
  /** From then on, no call is repeated. */
  isClosing = false;
  /** @type {(node: Answer) => void} */
  onNode = () => {};

  /** @param {Endpoint[]} endpoints @param {number} timeout @param {MemberOptions} options */
  constructor(endpoints, timeout, options) {
    this.#endpoints = endpoints;
    this.#options = options;
    this.timeout = timeout;
    this.isRemote = endpoints.some((it) => it.isRemote);
  }

  /** Sends a call, or lets it wait for a member. @param {Call} call */
  route(call) {
    if (this.#current && !this.#isMoving) return call.send(this.#current);
    if (this.#isClosed) return call.giveUp(closed());
    this.#waiting.add(call);
    call.wait();
    this.#search();
  }

  /**
   * Repeats a call that a member has refused without any effect.
   * @param {Call} call @param {Link | undefined} link @param {Rs2pError} error
   */
  async reroute(call, link, error) {
    this.problem = error;
    if (error.kind === "full" || error.kind === "unreachable") this.doubt(link);
    call.wait();
    await this.pause(backOff(call.attempts - 1));
    if (!call.isOver) this.route(call);
  }

  /** @param {Call} call */
  forget(call) {
    if (this.#waiting.size > 0) this.#waiting.delete(call);
  }

  /** Prefers another member to this one, if one is ready. @param {Link | undefined} link */
  doubt(link) {
    if (!link || link !== this.#current || this.#endpoints.length === 1) return;
    this.#isDoubted = true;
    this.#search();
  }

  /** Reports a warning, unless it is one of the latest ones. @param {string} text */
  warn(text) {
    if (this.#warned.has(text)) return;
    if (this.#warned.size >= MAX_WARNED) this.#warned.clear();
    this.#warned.add(text);
    this.#options.onWarning?.(text);
  }

  /**
   * Waits for some time, until a promise resolves, or until the client is closed.
   * @param {number} milliseconds @param {Promise<unknown>} [early] @returns {Promise<void>}
   */
  pause(milliseconds, early) {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, this.#isClosed ? 0 : milliseconds);
      this.#sleepers.add(wake);
      early?.then(wake);
    });
  }

  /** Resolves when the nodes have released everything that was cancelled. */
  released() {
    return Promise.all(Array.from(this.#links, (link) => link.released()));
  }

  close() {
    this.isClosing = this.#isClosed = true;
    for (const link of this.#links) link.end();
    for (const call of this.#waiting) call.giveUp(closed());
    for (const wake of this.#sleepers) wake();
  }

  /** @param {Link} link */
  #isGood(link) {
    return this.#endpoints.length === 1 || link.isHealthy;
  }

  #needsMember() {
    if (this.#isClosed) return false;
    return this.#current ? this.#isDoubted || !this.#isGood(this.#current) : this.#waiting.size > 0;
  }

  async #search() {
    if (this.#isSearching || !this.#needsMember()) return;
    this.#isSearching = true;
    this.#isMoving = this.#current !== undefined;
    this.#errors.clear();
    for (let round = 0; this.#needsMember(); round++) {
      await this.#tryEach();
      if (this.#fallback && !this.#current) this.#adopt(this.#fallback);
      this.#isMoving = this.#isDoubted = false;
      if (this.#current) this.#sendWaiting(this.#current);
      else this.#refuseWaiting();
      if (this.#needsMember()) await this.pause(backOff(round));
    }
    this.#isSearching = false;
  }

  /** Dials the endpoints that follow the latest one. A slow one does not hold up the next. */
  async #tryEach() {
    const first = this.latest ? this.#endpoints.indexOf(this.latest.endpoint) + 1 : 0;
    for (const endpoint of [...this.#endpoints.slice(first), ...this.#endpoints.slice(0, first)]) {
      if (!this.#needsMember()) return;
      if (endpoint === this.#current?.endpoint || this.#dials.has(endpoint)) continue;
      const dial = this.#dial(endpoint).finally(() => this.#dials.delete(endpoint));
      this.#dials.set(endpoint, dial);
      await this.pause(STAGGER, dial);
    }
    if (this.#needsMember()) await this.pause(4 * STAGGER, Promise.all(this.#dials.values()));
  }

  /** @param {Endpoint} endpoint */
  async #dial(endpoint) {
    const link = new Link(endpoint, this.timeout, {
      onChange: () => this.#onChange(link),
      onWarning: (text) => this.warn(endpoint.isRemote ? `${endpoint.name}: ${text}` : text),
      hasOthers: this.#endpoints.length > 1,
    });
    this.#links.add(link);
    try {
      await link.open();
      await this.#checkIdentity(link);
      if (link.error) throw link.error;
    } catch (thrown) {
      link.end();
      const error = /** @type {Rs2pError} */ (thrown);
      this.#errors.set(endpoint, (this.problem = this.#options.explain?.(error) ?? error));
      // With a working member, no call would show that this one is misconfigured.
      if (!isPassing(error) && this.#endpoints.length > 1) this.warn(error.message);
      return;
    }
    if (this.#isGood(link) && (!this.#current || this.#needsMember())) this.#adopt(link);
    else if (!this.#current && !this.#fallback && this.#isSearching) this.#fallback = link;
    else link.end();
  }

  /** Throws unless the node has the data that the client has used so far. @param {Link} link */
  async #checkIdentity(link) {
    const { id, network } = link.node;
    if (this.#ring !== undefined && link.ring !== this.#ring) {
      const { name } = link.endpoint;
      if (link.ring) throw new Rs2pError("other_network", `${name} belongs to another ring`);
      throw new Rs2pError("unreachable", `${name} has not joined the ring yet`);
    }
    if (!this.latest || this.#ids.has(id)) return;
    const known = this.latest.node.network;
    const replaced = "the node has ended, and another one has its name";
    if (network !== undefined && known !== undefined && network !== known) {
      const node = this.isRemote ? link.endpoint.name : `${replaced}; that one`;
      throw new Rs2pError("other_network", `${node} belongs to another network`);
    }
    if (this.isRemote || this.#options.acceptsEmpty) return;
    if (network === undefined || known === undefined) throw new Rs2pError("unreachable", replaced);
    const call = new Call(this, { words: ["peers"] }, {}, () => {});
    call.send(link);
    if ((await call.reply).peers.length > 0) return;
    const remedy = "it has no peer that could restore the data: wait for one, or attach again";
    throw new Rs2pError("unreachable", `${replaced}; ${remedy}`);
  }

  /** @param {Link} link */
  #adopt(link) {
    const [previous, fallback] = [this.#current, this.#fallback];
    this.#current = this.latest = link;
    this.#fallback = this.problem = undefined;
    this.#isMoving = this.#isDoubted = false;
    this.#errors.clear();
    this.#noteRing();
    if (this.#ids.size >= MAX_IDS) this.#ids.clear();
    this.#ids.add(link.node.id);
    this.onNode(link.node);
    if (fallback !== link) fallback?.end();
    previous?.retire();
    this.#sendWaiting(link);
  }

  /** @param {Link} link */
  #sendWaiting(link) {
    for (const call of this.#waiting) {
      this.#waiting.delete(call);
      call.send(link);
    }
  }

  #noteRing() {
    if (this.isRemote) this.#ring ??= this.#current?.ring;
  }

  #refuseWaiting() {
    if (this.#errors.size < this.#endpoints.length) return;
    const errors = [...this.#errors.values()];
    this.#errors.clear();
    const [error] = errors;
    if (!error) return;
    const kind = errors.some(isPassing) ? "unreachable" : error.kind;
    const text = [...new Set(errors.map((it) => it.message))].join("; ");
    const problem = (this.problem = errors.length === 1 ? error : new Rs2pError(kind, text));
    // Calls that have waited for these in the client join the set, and fail for the same reason.
    for (const call of this.#waiting) call.refuse(problem);
  }

  /** @param {Link} link */
  #onChange(link) {
    this.#noteRing();
    if (link.error) {
      this.#links.delete(link);
      if (link === this.#fallback) this.#fallback = undefined;
      if (link === this.#current) this.#current = undefined;
    }
    this.#search();
  }
}

/** Milliseconds before the next attempt. Clients that have failed together spread out. @param {number} count */
const backOff = (count) => Math.min(1000, 50 * 2 ** count) * (0.5 + Math.random() / 2);

/** Milliseconds after which the next endpoint is dialled too. */
const STAGGER = 250;
const MAX_WARNED = 256;
const MAX_IDS = 1024;

exports.Members = Members;
exports.backOff = backOff;
