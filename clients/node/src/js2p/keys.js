// The arguments of the sockets with keys.
"use strict";

/** @import { Key } from "../codec.js" */

/** Throws a `TypeError` for what is no key. @param {Key} key @returns {Buffer} */
const toBuffer = (key) => Buffer.from(key);

/** @param {unknown} it */
const isMapping = (it) =>
  typeof it === "object" && it !== null && !Array.isArray(it) && !ArrayBuffer.isView(it);

exports.isMapping = isMapping;
exports.toBuffer = toBuffer;
