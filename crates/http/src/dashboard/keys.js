// The card of keys: their values, and the leases that govern them.

import { element, html, show } from "./dom.js";
import { count, duration, keyWord, shortId } from "./format.js";
import { nameOf } from "./network.js";
import { rangeAt } from "./ranges.js";
import { pointOf } from "./roster.js";
import { Table } from "./table.js";

/** @import { Entries, Entry, Scene } from "./types.js" */

/** As many as `entries` lists. */
const SHOWN = 50;

export class KeysCard {
  #table;

  /** @param {(key: string) => void} onSelect */
  constructor(onSelect) {
    this.#table = new Table("entries", onSelect);
  }

  /**
   * @param {Entries | null} reply
   * @param {Scene} scene
   * @param {string} selected
   */
  update(reply, scene, selected) {
    const values = [...new Set(reply?.values?.map((it) => it.key))];
    const rows = [
      ...values.slice(0, SHOWN).map((id) => ({ id, cells: [id] })),
      ...(reply?.entries ?? []).map((it) => row(it, reply?.now ?? 0, scene)),
    ];
    const lease = { Value: "id clip", Owner: "id", Lease: "", Expires: "" };
    this.#table.update(
      scene.kind === "kad" ? { Key: "id" } : { Key: "id clip", ...lease },
      rows.map((it) => ({ ...it, selected: it.id === selected })),
    );
    const more = reply?.more || values.length > SHOWN ? " shown; there are more" : "";
    show(element("keys-remark"), reply ? count(rows.length, "key") + more : "");
  }
}

/**
 * @param {Entry} entry
 * @param {number} now The time of the network, in seconds.
 * @param {Scene} scene
 */
function row(entry, now, scene) {
  const id = keyWord(entry.key);
  const key = typeof entry.key === "string" && entry.key ? entry.key : id;
  const expires = entry.expiry === null ? "" : `in ${duration(entry.expiry - now)}`;
  const whole = (/** @type {string} */ text) => html("span", { title: text }, text);
  return { id, cells: [whole(key), whole(entry.preview), ...lease(entry, now, scene), expires] };
}

/**
 * The owner and the lease: of the key itself in a dictionary, and of its range in a ring.
 * @type {(entry: Entry, now: number, scene: Scene) => (Node | string)[]}
 */
function lease({ position, owner = "", lease_end: end }, now, { ranges, members }) {
  if (position !== undefined) {
    const holder = rangeAt(ranges, pointOf(position))?.owner;
    return holder?.lease ? [nameOf(holder), `epoch ${holder.lease.epoch}`] : ["", "none reported"];
  }
  const member = members.find((it) => it.id === owner);
  const left = !end ? "none" : end > now ? `for ${duration(end - now)}` : "ended";
  return [member ? nameOf(member) : shortId(owner), left];
}
