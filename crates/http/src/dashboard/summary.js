// The line that names the node, and the row of its main figures.

import { element, html, show } from "./dom.js";
import { bytes, count, duration, number, percent, shortId, words } from "./format.js";
import { isLive } from "./roster.js";

/** @import { Health, Kind, Scene, Status } from "./types.js" */

/**
 * @param {Status} status
 * @returns {Kind}
 */
export function kindOf(status) {
  if (status.chord) return "chord";
  if (status.sync) return "sync";
  return status.contacts === undefined ? "mesh" : "kad";
}

/**
 * @param {Status} status
 * @param {Health | null} health
 * @param {Scene | null} scene `null` unless the list of members is current.
 */
export function showSummary(status, health, scene) {
  const name = `${kindOf(status)} node ${shortId(status.id)}`;
  show(element("node"), html("b", {}, name), ` at ${status.listen}`);
  const uptime = status.uptime === undefined ? "" : `running for ${duration(status.uptime)}`;
  const state = health ? words(health.state) : "unknown";
  const tiles = [
    tile("This node", state, uptime, health ? (health.ready ? "good" : "bad") : "unknown"),
    scene ? members(scene) : tile("Members", "unknown", "", "unknown"),
    ...figures(status, scene),
  ];
  show(element("tiles"), ...tiles);
}

/** @param {Scene} scene */
function members(scene) {
  const live = scene.members.filter(isLive).length;
  const lost = scene.members.length - live;
  const remark = lost > 0 ? html("span", { class: "bad" }, `${number(lost)} lost`) : "none lost";
  return tile("Members", number(live), remark);
}

/** @type {(status: Status, scene: Scene | null) => HTMLElement[]} */
function figures(status, scene) {
  const { chord, sync, peers, encryption } = status;
  if (peers === undefined) {
    return [
      tile(
        "Own values",
        number(status.own_values ?? 0),
        count(status.shared_files ?? 0, "shared file"),
      ),
      tile(
        "Values of others",
        number(status.foreign_values ?? 0),
        bytes(status.foreign_bytes ?? 0),
      ),
    ];
  }
  const links = tile(
    "Peers",
    number(peers),
    encryption === "noise" ? "encrypted" : (encryption ?? ""),
  );
  if (sync) return [links, tile("Keys", number(sync.keys), bytes(sync.bytes))];
  if (!chord) return [links];
  const share = scene?.members.find((it) => it.self)?.share;
  const { lookups = 0, hops = 0 } = chord.counts;
  return [
    links,
    chord.lease
      ? tile("Lease", share ? percent(share) : "held", `epoch ${chord.lease.epoch}`)
      : tile("Lease", "none", ""),
    tile("Records", number(chord.records), bytes(chord.bytes)),
    tile(
      "Hops per lookup",
      lookups ? (hops / lookups).toFixed(1) : "none",
      count(lookups, "lookup"),
    ),
  ];
}

/** @type {(title: string, value: string, remark: Node | string, tone?: string) => HTMLElement} */
function tile(title, value, remark, tone = "") {
  const figure = html("dd", {}, html("b", { class: tone }, value), " ", remark);
  return html("div", { class: "card" }, html("dt", {}, title), figure);
}
