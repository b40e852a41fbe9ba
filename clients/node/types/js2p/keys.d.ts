export { applyAll };
export { isMapping };
export { toBuffer };
import type { Key } from "../codec.js";
import type { Dictionary } from "../dictionary.js";
/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */
/** Throws a `TypeError` for what is no key. @param {Key} key @returns {Buffer} */
declare const toBuffer: (key: Key) => Buffer;
/** @param {unknown} it */
declare const isMapping: (it: unknown) => boolean;
/**
 * Sets keys, and deletes those with `null`. Changes none if a key or a value is too large.
 * @param {Dictionary} node @param {[Key, unknown][]} changes
 */
declare function applyAll(node: Dictionary, changes: [Key, unknown][]): Promise<void>;
