export { isMapping };
export { toBuffer };
import type { Key } from "../codec.js";
/** @import { Key } from "../codec.js" */
/** Throws a `TypeError` for what is no key. @param {Key} key @returns {Buffer} */
declare const toBuffer: (key: Key) => Buffer;
/** @param {unknown} it */
declare const isMapping: (it: unknown) => boolean;
