export { BrowserEndpoint };
import { Rs2pError } from "../error.js";
import type { Endpoint } from "../endpoint.js";
/** @import { Endpoint } from "../endpoint.js" */
/** @implements {Endpoint} */
declare class BrowserEndpoint implements Endpoint {
    #private;
    name: string;
    isRemote: boolean;
    /** @param {string} url @param {{ token?: string, allowHttp?: boolean }} access */
    constructor(url: string, { token, allowHttp }: {
        token?: string;
        allowHttp?: boolean;
    });
    /** @type {Endpoint["dial"]} */
    dial(use: (output: import("../endpoint.js").Output) => void, fail: (error: Rs2pError) => void, read: (buffer: Buffer, length: number) => void): () => void;
}
