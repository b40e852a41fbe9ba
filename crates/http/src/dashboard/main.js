// Connects the feeds to the cards.

import { contactsOf } from "./buckets.js";
import { Connection, FRESH, takeFragment } from "./connection.js";
import { element, html, input, message, onSubmit, show } from "./dom.js";
import { Feed } from "./feed.js";
import { clock, keyWord } from "./format.js";
import { HistoryCard } from "./history.js";
import { KeysCard } from "./keys.js";
import { NetworkCard } from "./network.js";
import { ProblemsCard } from "./problems.js";
import { divide, judge } from "./ranges.js";
import { Roster, isLive } from "./roster.js";
import { kindOf, showSummary } from "./summary.js";
import { TrafficCard } from "./traffic.js";

/** @import { Buckets, Entries, Health, Members, Route, Scene, Status } from "./types.js" */

/** What the user has chosen. */
const chosen = { member: "", key: "", prefix: "" };
/** The node that the picture belongs to. @type {{ id: string, kind: Scene["kind"] } | null} */
let node = null;
/** @type {Pick<Scene, "ranges" | "wanted">} */
let ring = { ranges: [], wanted: 0 };
let isDamaged = false;

const roster = new Roster();
const connection = new Connection(poll);
const cards = {
  network: new NetworkCard(selectMember),
  history: new HistoryCard(),
  traffic: new TrafficCard(),
  keys: new KeysCard(selectKey),
  problems: new ProblemsCard(),
};

/** @type {Feed<Status>} */
const status = new Feed(() => 1000, onStatus);
/** @type {Feed<Health>} */
const health = new Feed(() => 1000, renderNode);
/** @type {Feed<Members | Buckets>} */
const members = new Feed(membersPause, onMembers);
/** @type {Feed<Entries>} */
const entries = new Feed(() => 3000, renderKeys);
/** @type {Feed<Route>} */
const route = new Feed(() => 2000, renderNetwork);
const feeds = [status, health, members, entries, route];

onSubmit("lookup", () => selectKey(input("key").value));
onSubmit("filter", () => {
  chosen.prefix = input("prefix").value;
  entries.clear();
  pollEntries();
  renderKeys();
});
element("theme").addEventListener("click", () => {
  const root = document.documentElement;
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  root.dataset.theme = (root.dataset.theme ?? preferred) === "dark" ? "light" : "dark";
});
addEventListener("hashchange", open);
setInterval(renderFreshness, 500);
open();

function open() {
  const fields = takeFragment();
  chosen.key = input("key").value = fields.get("key") ?? chosen.key;
  route.clear();
  const token = fields.get("token");
  if (token === undefined) poll();
  else connection.useToken(token);
}

/** Starts or stops all feeds. The others follow `status`, which says what kind of node this is. */
function poll() {
  for (const feed of feeds) {
    if (connection.token) feed.stop();
    else feed.clear();
  }
  if (!connection.token) node = null;
  if (connection.isPolling) status.start("v1/status", connection.token);
  if (connection.isPolling && node) pollDetails();
  renderFreshness();
}

function pollDetails() {
  health.start("v1/health", connection.token);
  members.start(node?.kind === "kad" ? "v1/table" : "v1/members", connection.token);
  pollEntries();
  pollRoute();
}

function pollEntries() {
  if (!connection.isPolling || node?.kind === "mesh") return;
  const query = chosen.prefix && `?prefix=${encodeURIComponent(chosen.prefix)}`;
  entries.start(`v1/entries${query}`, connection.token);
}

function pollRoute() {
  if (!connection.isPolling || !chosen.key || !hasRoutes()) return;
  route.start(`v1/route?key=${encodeURIComponent(chosen.key)}`, connection.token);
}

function hasRoutes() {
  return node?.kind === "chord" || node?.kind === "kad";
}

/** Repairs take seconds, so damage is followed closely. Each poll asks every member. */
function membersPause() {
  return Math.max(isDamaged ? 300 : 1000, Math.min(2000, roster.members.length * 10));
}

/** @param {Status | null} reply */
function onStatus(reply) {
  const { error } = status;
  if (error?.status === 401) return connection.refuse("The node has rejected this token.");
  if (error?.status === 403) return connection.refuse(`The node refuses access: ${error.text}`);
  if (reply && node && reply.id !== node.id) {
    // Nothing that the page remembers applies to another node at the same address.
    status.clear();
    return location.reload();
  }
  if (reply && !node) {
    node = { id: reply.id, kind: kindOf(reply) };
    element("lookup").hidden = !hasRoutes();
    element("keys").hidden = node.kind === "mesh";
    element("filter").hidden = node.kind === "kad";
    pollDetails();
  }
  renderNode();
  if (reply) cards.traffic.record(reply, status.repliedAt);
}

/** @param {Members | Buckets | null} answer */
function onMembers(answer) {
  if (answer && node && status.reply) {
    const reply = "buckets" in answer ? contactsOf(answer, status.reply) : answer;
    const now = members.repliedAt;
    const changes = roster.update(reply, node.kind, now);
    const chord = status.reply.chord;
    if (chord) ring = divide(roster.members, chord.replication, !reply.incomplete);
    const verdict = judge(roster.members, ring, chord?.replication ?? 0);
    isDamaged = verdict.tone === "bad" || verdict.tone === "warn";
    cards.history.record(changes, roster.members.filter(isLive).length, verdict, now);
    show(element("verdict"), html("span", { class: `state ${verdict.tone}` }, verdict.text));
  }
  renderNetwork();
  renderKeys();
  renderNode();
}

/** @param {string} id */
function selectMember(id) {
  chosen.member = id;
  renderNetwork();
}

/**
 * Traces a key; in a dictionary, selects its owner.
 * @param {string} key
 */
function selectKey(key) {
  chosen.key = input("key").value = key;
  chosen.member =
    entries.reply?.entries?.find((it) => keyWord(it.key) === key)?.owner ?? chosen.member;
  route.clear();
  pollRoute();
  renderNetwork();
  renderKeys();
}

/** @returns {Scene} */
function scene() {
  const all = roster.members;
  return {
    ...ring,
    kind: node?.kind ?? "mesh",
    members: all,
    selected: all.find((it) => it.id === chosen.member) ?? all.find((it) => it.self),
    route: route.error ? null : route.reply,
  };
}

function renderNode() {
  if (status.reply) {
    const current = health.error ? null : health.reply;
    showSummary(status.reply, current, members.reply && !members.error ? scene() : null);
    cards.problems.update(status.reply, current);
  }
  renderFreshness();
}

function renderNetwork() {
  cards.network.update(scene());
  message("route-error", route.error && `The lookup has failed: ${route.error.text}`);
}

function renderKeys() {
  cards.keys.update(entries.reply, scene(), chosen.key);
  renderFreshness();
}

/** Marks the page, or single cards, as outdated. This also runs while no reply arrives. */
function renderFreshness() {
  connection.update(status);
  const isConnected = document.body.dataset.connection === "live";
  for (const [feed, card, note] of /** @type {const} */ ([
    [members, "network", "members-error"],
    [entries, "keys", "keys-error"],
  ])) {
    const isOld = feed.reply !== null && Date.now() - feed.repliedAt > 2 * FRESH;
    const failure = isConnected && (feed.error?.text ?? (isOld && "no answer"));
    const since = feed.reply ? ` This is from ${clock(feed.repliedAt)}.` : "";
    element(card).classList.toggle("outdated", Boolean(failure));
    const gap = feed.reply && "incomplete" in feed.reply ? feed.reply.incomplete : null;
    message(note, failure ? `Not available: ${failure}.${since}` : gap);
  }
}
