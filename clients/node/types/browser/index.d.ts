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
/**
 * Connects to members that have this page's origin in `--allow-origin`. Bytes come back as `Uint8Array`s.
 * @param {string | string[]} urls
 * @param {Omit<import("../index.js").ClientOptions, "program"> & { token: string, allowHttp?: boolean, lazy?: boolean }} options
 */
declare function attach(urls: string | string[], options: Omit<import("../index.js").ClientOptions, "program"> & {
    token: string;
    allowHttp?: boolean;
    lazy?: boolean;
}): Promise<Dictionary>;
