export { PlainCalls };
import { Rs2pError } from "./error.js";
import type { Call } from "./call.js";
import type { Answer } from "./codec.js";
import type { Endpoint } from "./connection.js";
/** @import { Call } from "./call.js" */
/** @import { Answer } from "./codec.js" */
/** @import { Endpoint } from "./connection.js" */
/** Carries the calls whose order the node has to keep, and commands that need a connection of their own. */
declare class PlainCalls {
    #private;
    /** @param {Endpoint} endpoint @param {string} id */
    constructor(endpoint: Endpoint, id: string);
    /** @param {Call} call @param {string[]} words */
    start(call: Call, words: string[]): void;
    /** @param {Rs2pError} error */
    end(error: Rs2pError): void;
    /** @param {Call} call */
    cancel(call: Call): void;
}
export type Waiter = {
    answer: (answer: Answer) => void;
    lose: (error: Rs2pError, wasSent: boolean) => void;
};
