export { BrowserEndpoint };
import { Rs2pError } from "../error.js";
import type { Endpoint } from "../connection.js";
import type { Token } from "../url.js";
/** @import { Endpoint } from "../connection.js" */
/** @import { Token } from "../url.js" */
/** @implements {Endpoint} */
declare class BrowserEndpoint implements Endpoint {
    #private;
    name: string;
    isRemote: boolean;
    /** @param {string} url @param {{ token?: Token, allowHttp?: boolean }} access */
    constructor(url: string, { token, allowHttp }: {
        token?: Token;
        allowHttp?: boolean;
    });
    /** @type {Endpoint["dial"]} */
    dial(use: (output: import("../connection.js").Output) => void, fail: (error: Rs2pError) => void, read: (buffer: import("../codec.js").Binary, length: number) => void): () => void;
}
