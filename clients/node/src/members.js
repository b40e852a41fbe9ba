"use strict";

const { Call } = require("./call.js");
const { Rs2pError, closed, isPassing, refusals } = require("./error.js");
const { Link } = require("./link.js");
const { later } = require("./timer.js");

/** @import { Answer } from "./codec.js" */
/** @import { Endpoint } from "./connection.js" */

/**
 * @typedef {object} MemberOptions
 * @property {(text: string) => void} [onWarning]
 * @property {boolean} [acceptsEmpty] A restarted node is accepted although its data may be gone.
 * @property {(error: Rs2pError) => Rs2pError} [explain] Adds why the node does not run.
 */

/** Chooses the node that takes the calls: the local one, or a ready member behind one of its URLs. */
class Members {
  /** All open links, also those that only finish their calls. @type {Set<Link>} */
  #links = new Set();
  /** A member that is not ready, in case there is no other. @type {Link | undefined} */
  #fallback;
  /** @type {Map<Endpoint, Promise<void>>} */
  #dials = new Map();
  /** The latest dial of each URL. A browser takes one at a time. @type {Map<string, Promise<void>>} */
  #turns = new Map();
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
  /** The consistent ring that its nodes have named. @type {string | undefined} */
  #ring;
  /** The network of the latest node. @type {string | undefined} */
  #network;
  /** The members for ordinary calls. @type {Members} */
  #main = this;
  /** @type {Members | undefined} */
  #holds;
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
  /** From then on, only a release is repeated, once, and no call waits for a member to return. */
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

  /** By URL, locks and kept keys have a connection of their own, so that no renewal waits behind bulk data. @returns {Members} */
  forHolds() {
    if (this.isRemote && !this.#holds) {
      const endpoints = this.#endpoints.map((it) => it.fork?.() ?? it);
      this.#holds = new Members(endpoints, this.timeout, { onWarning: (text) => this.warn(text) });
      this.#holds.#main = this;
    }
    return this.#holds ?? this;
  }

  /** Sends a call, or lets it wait for a member. @param {Call} call */
  route(call) {
    if (this.#current && !this.#isMoving) return this.#send(call, this.#current);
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
    if (error.kind === "full" || error.kind === "unreachable") this.#leave(link);
    call.wait();
    await this.pause(backOff(call.attempts - 1));
    if (!call.isOver) this.route(call);
  }

  /** @param {Call} call */
  forget(call) {
    if (this.#waiting.size > 0) this.#waiting.delete(call);
    if (this.#main !== this) this.#main.forget(call);
  }

  /** A renewal on this link is late. @param {Link | undefined} link */
  doubt(link) {
    link?.markLate();
    this.#leave(link);
    this.forHolds().#leave(link);
  }

  /** Prefers another member to this one, if one is ready. @param {Link | undefined} link */
  #leave(link) {
    if (!link || link !== this.#current || !this.isRemote) return;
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
        stop();
        this.#sleepers.delete(wake);
        resolve();
      };
      const stop = later(this.#isClosed ? 0 : milliseconds, wake, true);
      this.#sleepers.add(wake);
      early?.then(wake);
    });
  }

  close() {
    this.#holds?.close();
    this.isClosing = this.#isClosed = true;
    for (const link of this.#links) link.end();
    for (const call of this.#waiting) call.giveUp(closed());
    for (const wake of this.#sleepers) wake();
  }

  /** @param {Call} call @param {Link} link */
  #send(call, link) {
    const main = this.#main;
    // In a `sync` network, only the node with the lease of a key can write it.
    if (main === this || link.isRing || link.node.id === main.latest?.node.id)
      return call.send(link);
    main.route(call);
  }

  /** @param {Link} link */
  #isGood(link) {
    return !this.isRemote || link.isHealthy;
  }

  /** The way to a silent member may have failed, and not the member itself. @param {Link} link */
  #improves(link) {
    const current = this.#current;
    return (
      !current ||
      (this.#needsMember() &&
        (current.isSilent ||
          current.endpoint !== link.endpoint ||
          current.node.id !== link.node.id))
    );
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
      await this.#tryEach(round);
      if (this.#fallback && !this.#current) this.#adopt(this.#fallback);
      this.#isMoving = this.#isDoubted = false;
      if (this.#current) this.#sendWaiting(this.#current);
      else this.#refuseWaiting();
      if (this.#needsMember()) await this.pause(backOff(round));
    }
    this.#isSearching = false;
  }

  /** Dials the endpoints that follow the latest one. A slow one does not hold up the next. @param {number} round */
  async #tryEach(round) {
    const [main, count] = [this.#main, this.#endpoints.length];
    const usual = main.latest ? main.#endpoints.indexOf(main.latest.endpoint) : 0;
    const first = this.latest ? this.#endpoints.indexOf(this.latest.endpoint) + 1 : usual;
    // A further dial of a balancer's URL can lead to a ready member.
    const steps = this.isRemote && count === 1 ? DIALS : count;
    for (let step = 0; step < steps; step++) {
      const endpoint = /** @type {Endpoint} */ (this.#endpoints[(first + step) % count]);
      if (!this.#needsMember()) return;
      if (this.#dials.has(endpoint)) continue;
      const dial = Promise.resolve(main.#turns.get(endpoint.name))
        .then(() => (this.#needsMember() ? this.#dial(endpoint) : undefined))
        .finally(() => this.#dials.delete(endpoint));
      this.#dials.set(endpoint, dial);
      main.#turns.set(endpoint.name, dial);
      await this.pause(steps > count ? 4 * STAGGER : STAGGER, dial);
      if (steps > count && (round > 0 || this.#errors.size > 0)) return;
    }
    if (this.#needsMember()) await this.pause(4 * STAGGER, Promise.all(this.#dials.values()));
  }

  /**
   * A balancer can lead a dial to a silent member, so the first ones end early. The last one gets
   * the most time, in case the line is slow.
   * @param {Endpoint} endpoint
   */
  async #open(endpoint) {
    const end = performance.now() + this.timeout;
    for (let count = 0; ; count++) {
      const link = new Link(endpoint, this.timeout, {
        onChange: () => this.#onChange(link),
        onWarning: (text) => this.warn(endpoint.isRemote ? `${endpoint.name}: ${text}` : text),
      });
      this.#links.add(link);
      const [left, first = Infinity] = [end - performance.now(), FIRST_DIALS[count]];
      const isLast = !endpoint.isRemote || 2 * first > left;
      const text = `${endpoint.name} has not answered for ${this.timeout} ms`;
      const silence = new Rs2pError("unresponsive", text);
      // The only dial ends by the link's own count, which a blocked event loop does not advance.
      const stop =
        isLast && count === 0 ? undefined : later(isLast ? left : first, () => link.end(silence));
      try {
        await link.open();
        return link;
      } catch (error) {
        link.end();
        if (error !== silence || isLast || !this.#needsMember()) throw error;
      } finally {
        stop?.();
      }
    }
  }

  /** @param {Endpoint} endpoint */
  async #dial(endpoint) {
    let link;
    try {
      link = await this.#open(endpoint);
      await this.#checkIdentity(link);
      if (link.error) throw link.error;
    } catch (thrown) {
      link?.end();
      const cause = /** @type {Rs2pError} */ (thrown);
      // With settings that have worked before, a refusal is an outage.
      const isOutage = refusals.has(cause) && (this.#main.latest ?? this.#main.#holds?.latest);
      const error = isOutage ? new Rs2pError("unreachable", cause.message) : cause;
      this.#errors.set(endpoint, (this.problem = this.#options.explain?.(error) ?? error));
      // With a working member, no call would show that this one is misconfigured.
      if (!isPassing(cause) && this.#endpoints.length > 1) this.warn(error.message);
      return;
    }
    if (this.#isGood(link) && this.#improves(link)) this.#adopt(link);
    else if (!this.#current && !this.#fallback && this.#isSearching) this.#fallback = link;
    else link.end();
  }

  /** Throws unless the node has the data that the client has used so far. @param {Link} link */
  async #checkIdentity(link) {
    const { id, network } = link.node;
    const [ring, known] = [this.#main.#ring, this.#main.#network];
    // A local node that has not restarted has its data, and one that restarts has caused a warning.
    const mayDiffer = !this.isRemote && (this.#ids.has(id) || this.#options.acceptsEmpty);
    if (ring !== undefined && link.ring !== ring && !mayDiffer) {
      const { name } = link.endpoint;
      if (!link.ring) throw new Rs2pError("unreachable", `${name} has not joined the ring yet`);
      throw new Rs2pError("other_network", `${name} belongs to another ring: ${OTHER_RING}`);
    }
    if (this.#ids.has(id)) return;
    const replaced = "the node has ended, and another one has its name";
    if (network !== undefined && known !== undefined && network !== known) {
      const node = this.isRemote ? link.endpoint.name : `${replaced}; that one`;
      throw new Rs2pError("other_network", `${node} belongs to another network`);
    }
    if (!this.latest || this.isRemote || this.#options.acceptsEmpty) return;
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
    this.#main.#network = link.node.network;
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
      this.#send(call, link);
    }
  }

  /** A connected node leaves its ring for another one only if that is empty. */
  #noteRing() {
    this.#main.#ring = this.#current?.ring ?? this.#main.#ring;
  }

  #refuseWaiting() {
    if (this.#errors.size < this.#endpoints.length) return;
    const errors = [...this.#errors.values()];
    this.#errors.clear();
    const [error] = errors;
    if (!error) return;
    // Waiting does not help once other nodes have replaced those of this client.
    const replaced = errors.find(({ kind }) => kind === "other_network");
    const kind = replaced?.kind ?? (errors.some(isPassing) ? "unreachable" : error.kind);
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
/** Dials of a single URL whose members are unready. */
const DIALS = 3;
/** Milliseconds that the first dials of a URL last. */
const FIRST_DIALS = [1500, 3000];
/** A ring that was created anew for a restore has the same URLs. */
const OTHER_RING =
  "if the ring was restored or created anew, start this client again; otherwise check the URLs";
const MAX_WARNED = 256;
const MAX_IDS = 1024;

exports.Members = Members;
exports.backOff = backOff;
