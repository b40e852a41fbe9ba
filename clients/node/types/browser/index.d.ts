/// <reference lib="esnext.disposable" preserve="true" />
export { attach };
export { Dictionary };
export { Lock };
export { Registration };
export { Watch };
export { Ext };
export { Rs2pError };
import { Ext } from "../codec.js";
import { Dictionary } from "../dictionary.js";
import { Rs2pError } from "../error.js";
import { Lock } from "../lock.js";
import { Registration } from "../registration.js";
import { Watch } from "../watch.js";
export type CallOptions = import("../options.js").CallOptions;
export type Key = import("../codec.js").Key;
export type Change = import("../dictionary.js").Change;
export type Message = import("../mesh.js").Message;
/** @typedef {import("../options.js").CallOptions} CallOptions */
/** @typedef {import("../codec.js").Key} Key */
/** @typedef {import("../dictionary.js").Change} Change */
/** @typedef {import("../mesh.js").Message} Message */
/**
 * Connects to members that have this page's origin in `--allow-origin`. Bytes come back as `Uint8Array`s.
 * @param {string | string[]} urls
 * @param {Omit<import("../settings.js").ClientOptions, "program"> & { token: import("../url.js").Token, allowHttp?: boolean, lazy?: boolean }} options
 */
declare function attach(urls: string | string[], options: Omit<import("../settings.js").ClientOptions, "program"> & {
    token: import("../url.js").Token;
    allowHttp?: boolean;
    lazy?: boolean;
}): Promise<Dictionary>;
