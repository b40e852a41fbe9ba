// What the sockets with keys share.
"use strict";

/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */

/** Throws a `TypeError` for what is no key. @param {Key} key @returns {Buffer} */
const toBuffer = (key) => Buffer.from(key);

/** @param {unknown} it */
const isMapping = (it) =>
  typeof it === "object" && it !== null && !Array.isArray(it) && !ArrayBuffer.isView(it);

/**
 * Sets keys, and deletes those with `null`. Changes none if a key or a value is too large.
 * @param {Dictionary} node @param {[Key, unknown][]} changes
 */
async function applyAll(node, changes) {
  const deleted = changes.filter(([, value]) => value === null).map(([key]) => key);
  // A node that would refuse to delete a key as too long also refuses to read it.
  await node.getMany(deleted);
  await node.update(changes.filter(([, value]) => value !== null));
  await Promise.all(deleted.map((key) => node.delete(key)));
}

exports.applyAll = applyAll;
exports.isMapping = isMapping;
exports.toBuffer = toBuffer;
