// The client of rs2p. `sync`, `chord` and `mesh` start a node, and `attach` finds a running one.
"use strict";

const { Ext, timeWord } = require("./codec.js");
const { Control } = require("./control.js");
const { Dictionary } = require("./dictionary.js");
const { Rs2pError } = require("./error.js");
const { Lock } = require("./lock.js");
const { Mesh } = require("./mesh.js");
const { Program } = require("./program.js");
const { Watch } = require("./watch.js");

/** @typedef {import("./codec.js").Key} Key */
/** @typedef {import("./dictionary.js").Change} Change */
/** @typedef {import("./mesh.js").Message} Message */

/**
 * @typedef {object} ClientOptions
 * @property {string} [program] The path of `rs2p`; by default `RS2P_BIN`, or else found on `PATH`.
 * @property {number} [timeout] Milliseconds after which a node without a sign of life counts as
 *   `unresponsive`; 15,000 by default. It does not limit a slow command of a working node.
 */

/**
 * Other names are options of the program in camel case, and `args` are passed as they are.
 * A node keeps nothing on disk unless it has `name`, `store`, `config` or `memory: false`.
 * @typedef {ClientOptions & { connect?: string | string[], listen?: string | number, name?: string,
 *   subnet?: string, key?: string, args?: string[],
 *   [option: string]: string | string[] | number | boolean | undefined }} Options
 */

/** Starts a node of a dictionary, in which each node stores all keys. @param {Options} [options] */
const sync = (options) => start(Dictionary, "sync", options);

/** Starts a node of a ring, in which a few nodes store each key. @param {Options} [options] */
const chord = (options) => start(Dictionary, "chord", options);

/** Starts a node for messages only. @param {Options} [options] */
const mesh = (options) => start(Mesh, "mesh", options);

/**
 * Connects to a running node of this machine. A mesh node rejects the methods for keys.
 * @param {string} [name] Needed if several nodes run.
 * @param {ClientOptions} options
 */
async function attach(name, { program, timeout = TIMEOUT } = {}) {
  const args = ["status", "--json", `--timeout=${timeWord(timeout)}`];
  if (name !== undefined) args.push(`--node=${name}`);
  const status = await new Program(program, args, timeout).description();
  return new Dictionary(new Control(status.socket, timeout, status.id), { name, ...status });
}

/**
 * @template {Mesh} T
 * @param {new (...parts: ConstructorParameters<typeof Mesh>) => T} Node
 * @param {string} layer
 * @param {Options} options
 */
async function start(Node, layer, { program, timeout = TIMEOUT, args = [], ...flags } = {}) {
  flags.memory ??= !(flags.name || flags.store || flags.config);
  if (typeof flags.lease === "number") flags.lease = timeWord(flags.lease);
  const words = Object.entries(flags).flatMap(([name, value]) => {
    const flag = `--${name.replace(/[A-Z]/g, "-$&").toLowerCase()}`;
    if (value === undefined || value === false) return [];
    return value === true ? [flag] : [value].flat().map((it) => `${flag}=${it}`);
  });
  const child = new Program(
    program,
    [layer, "--json", "--end-with-input", ...words, ...args],
    timeout,
  );
  const ready = await child.description();
  const node = new Node(new Control(ready.socket, timeout, ready.id), ready, child);
  await node.command("id").catch(async (error) => {
    await node.close();
    throw error;
  });
  return node;
}

const TIMEOUT = 15_000;

exports.sync = sync;
exports.chord = chord;
exports.mesh = mesh;
exports.attach = attach;
exports.Dictionary = Dictionary;
exports.Mesh = Mesh;
exports.Lock = Lock;
exports.Watch = Watch;
exports.Ext = Ext;
exports.Rs2pError = Rs2pError;
