// The members that the page has seen. A node forgets those that fail, so the page remembers them.

/** @import { Kind, Known, Members } from "./types.js" */

/** How long a lost member stays in the picture, in milliseconds. */
const KEPT = 300_000;
const MAX_LOST = 200;
/** The classes `c0` to `c7` of the style sheet. */
const COLOURS = Array.from({ length: 8 }, (_, at) => `c${at}`);
const BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";

export class Roster {
  /** In the order of the ring. @type {Known[]} */
  members = [];

  /**
   * Applies a reply, and returns who has come and who is lost.
   * @param {Members} reply
   * @param {Kind} kind
   * @param {number} now
   */
  update(reply, kind, now) {
    const before = new Map(this.members.map((it) => [it.id, it]));
    /** @type {Known[]} */
    const listed = reply.members.map((member) => {
      const old = before.get(member.id);
      return {
        ...member,
        addr: member.addr ?? old?.addr ?? null,
        name: member.name ?? (member.state === "unreachable" ? old?.name : null) ?? null,
        point: old?.point ?? (kind === "kad" ? 0 : pointOf(member.id)),
        colour: old?.colour ?? "",
        lostAt: member.state === "unreachable" ? (old?.lostAt ?? now) : null,
        peers: new Set(),
      };
    });
    for (const [one, other] of reply.links.map((link) => link.map((at) => listed[at]))) {
      if (!one || !other) continue;
      one.peers.add(other.id);
      other.peers.add(one.id);
    }
    const ids = new Set(listed.map((it) => it.id));
    const missing = this.members
      // A partial list says nothing about the members that it lacks.
      .filter((it) => !ids.has(it.id) && (!reply.incomplete || it.lostAt !== null))
      .map((it) => lose(it, now))
      .filter((it) => now - it.lostAt < KEPT)
      .sort((one, other) => other.lostAt - one.lostAt)
      .slice(0, MAX_LOST);
    this.members = [...listed, ...missing].sort((one, other) => one.point - other.point);
    this.#paint();

    const wasLive = (/** @type {Known} */ it) => before.get(it.id)?.lostAt === null;
    const isFirst = before.size === 0;
    return {
      joined: this.members.filter((it) => isLive(it) && !wasLive(it) && !isFirst),
      lost: this.members.filter((it) => !isLive(it) && wasLive(it)),
    };
  }

  /** Gives each new member the colour that is furthest away on the ring. */
  #paint() {
    const all = this.members;
    all.forEach((member, at) => {
      let free = COLOURS;
      for (let step = 1; !member.colour && step < Math.min(all.length, COLOURS.length); step++) {
        for (const near of [all.at(at - step), all[(at + step) % all.length]]) {
          if (free.length > 1) free = free.filter((it) => it !== near?.colour);
        }
      }
      member.colour ||= free[0] ?? "";
    });
  }
}

/** @param {Known} member */
export const isLive = (member) => member.lostAt === null;

/** @param {Known} member */
export function toneOf(member) {
  if (!isLive(member)) return "bad";
  if (member.state === "unknown" || member.state === "known") return "unknown";
  return member.state === "ready" ? "good" : "warn";
}

/**
 * The place of an id or a position on the ring, from 0 to 1. The ring sees its lower 384 bits.
 * @param {string} text A number in base 58.
 */
export function pointOf(text) {
  let value = 0n;
  for (const digit of text.slice(0, 100)) value = value * 58n + BigInt(BASE58.indexOf(digit));
  return Number(BigInt.asUintN(384, value) >> 336n) / 2 ** 48;
}

/**
 * @param {Known} member
 * @param {number} now
 */
function lose(member, now) {
  const nothing = { lease: null, replicas: null, share: null, records: null, peers: new Set() };
  return { ...member, ...nothing, state: "gone", lostAt: member.lostAt ?? now };
}
