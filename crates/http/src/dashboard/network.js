// The card of the network: its drawing, the table of members, and the result of a lookup.

import { byDistance, distance, drawBuckets } from "./buckets.js";
import { element, html, show } from "./dom.js";
import { count, labelOf, number, percent, titleOf, words } from "./format.js";
import { drawMesh } from "./mesh.js";
import { HOME, drawRing } from "./ring.js";
import { isLive, pointOf, toneOf } from "./roster.js";
import { Table } from "./table.js";

/** @import { Known, Scene } from "./types.js" */

const LOST = { lost: "lost" };
const MESH = {
  title: "Mesh",
  draw: drawMesh,
  legend: { link: "connection", own: "connection of the selected member", ...LOST },
};
const DRAWINGS = {
  mesh: MESH,
  sync: MESH,
  chord: {
    title: "Ring",
    draw: drawRing,
    legend: {
      lease: "lease",
      copy: "copy",
      missing: "missing copy",
      gap: "no owner",
      takeover: "taken over",
      ...LOST,
      pin: "key",
    },
  },
  kad: {
    title: "Routing table",
    draw: drawBuckets,
    legend: {
      contact: "contact, nearer ones to the left and below",
      found: "near the key",
      ...LOST,
    },
  },
};

export class NetworkCard {
  #members;
  #route = new Table("route");

  /** @param {(id: string) => void} onSelect */
  constructor(onSelect) {
    this.#members = new Table("members", onSelect);
    // A poll can replace the drawing between the two halves of a click.
    element("drawing").addEventListener("pointerdown", ({ target }) => {
      const id = target instanceof Element && target.closest("[data-id]")?.getAttribute("data-id");
      if (!id) return;
      onSelect(id);
      this.#members.reveal(id);
    });
  }

  /** @param {Scene} scene */
  update(scene) {
    const { title, draw, legend } = DRAWINGS[scene.kind];
    show(element("network-title"), title);
    show(element("drawing"), ...draw(scene));
    const symbols = Object.entries(legend);
    show(
      element("legend"),
      ...symbols.map(([it, text]) => html("span", { class: `key-${it}` }, text)),
    );
    this.#updateMembers(scene);
    this.#updateRoute(scene);
    show(element("selection"), scene.selected ? describe(scene.selected, scene) : "");
  }

  /** @param {Scene} scene */
  #updateMembers(scene) {
    const { titles, cells } = details(scene);
    const rows = (scene.kind === "kad" ? byDistance(scene.members) : scene.members).map(
      (member) => ({
        id: member.id,
        selected: member === scene.selected,
        tone: isLive(member) ? "" : "lost",
        cells: [
          nameOf(member),
          member.addr ?? "",
          html("span", { class: `state ${toneOf(member)}` }, words(member.state)),
          ...(isLive(member) ? cells(member) : []),
        ],
      }),
    );
    this.#members.update({ Member: "id", Address: "id clip", State: "", ...titles }, rows);
  }

  /** @param {Scene} scene */
  #updateRoute({ route, members }) {
    element("route-box").hidden = !route;
    const name = (/** @type {string} */ id) =>
      members.find((it) => it.id === id)?.self ? "this node" : titleIn(members, id);
    if (route?.paths) {
      const rows = route.paths.map(({ table, position, hops }) => ({
        id: table,
        tone: hops.length === 0 ? "bad" : table === HOME ? "home" : "",
        cells: [
          `${table === HOME ? "home" : "mirror"} (${table})`,
          percent(pointOf(position)),
          hops.map(name).join(" → ") || "timed out",
        ],
      }));
      this.#route.update({ Slot: "", Position: "number", "Route to the owner": "id wrap" }, rows);
    } else if (route?.nodes) {
      const rows = route.nodes.map(({ id, addr }) => ({ id, cells: [name(id), addr] }));
      this.#route.update({ "Nearest nodes": "id", Address: "id clip" }, rows);
    }
  }
}

/**
 * The name of a member, with its colour.
 * @param {Known} member
 */
export function nameOf(member) {
  const name = member.self ? labelOf(member) : titleOf(member);
  return html("span", { class: `name ${member.colour}`, title: member.id }, name);
}

/**
 * The columns that depend on the kind of node.
 * @param {Scene} scene
 * @returns {{ titles: Record<string, string>, cells: (member: Known) => (Node | string)[] }}
 */
function details({ kind, members, ranges, wanted }) {
  const records = (/** @type {Known} */ it) => (it.records === null ? "" : number(it.records));
  if (kind === "kad") {
    const own = members.find((it) => it.self)?.id ?? "";
    return {
      titles: { Bucket: "number" },
      cells: (it) => [it.self ? "" : `${distance(own, it.id).bucket}`],
    };
  }
  if (kind !== "chord") {
    return {
      titles: {
        Version: "clip",
        Connections: "number",
        ...(kind === "sync" && { Keys: "number" }),
      },
      cells: (it) => [it.version ?? "", number(it.peers.size), records(it)],
    };
  }
  const byOwner = new Map(ranges.map((it) => [it.owner, it]));
  return {
    titles: { Range: "number", Copies: "number", Records: "number" },
    cells(member) {
      const range = byOwner.get(member);
      if (!range || !member.lease)
        return [member.role === "client" ? "client" : "", "", records(member)];
      const copies = html("span", { class: range.tone }, `${range.copies.length} of ${wanted}`);
      return [percent(range.to - range.from), copies, records(member)];
    },
  };
}

/** @type {(members: Known[], id: string) => string} */
function titleIn(members, id) {
  return titleOf(members.find((it) => it.id === id) ?? { id });
}

/** @type {(member: Known, scene: Scene) => string} */
function describe({ id, version, lease, replicas, peers, state }, { kind, members }) {
  const title = (/** @type {string} */ it) => titleIn(members, it);
  const facts = [`${title(id)}: ${words(state)}`];
  if (version) facts.push(`version ${version}`);
  if (lease) {
    const [from, to] = [lease.from, lease.to].map((it) => percent(pointOf(it)));
    facts.push(`lease from ${from} to ${to} in epoch ${lease.epoch}`);
    facts.push(`copies on ${(replicas ?? []).map(title).join(", ")}`);
  } else if (kind !== "kad" && peers.size > 0) {
    facts.push(`${count(peers.size, "connection")}, to ${[...peers].map(title).join(", ")}`);
  }
  return facts.join("; ");
}
