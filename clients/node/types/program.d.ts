export { Program };
import { Rs2pError } from "./error.js";
import type { Answer } from "./codec.js";
/** @import { Answer } from "./codec.js" */
/** A process of `rs2p`. Its standard input is a pipe, which ends with this process at the latest. */
declare class Program {
    #private;
    pid: number | undefined;
    /** @param {string | undefined} program @param {string[]} args @param {number} timeout */
    constructor(program: string | undefined, args: string[], timeout: number);
    /** Resolves if the process fails before `stop`. @returns {Promise<Rs2pError>} */
    crash(): Promise<Rs2pError>;
    /** Passes on the node's log, from its beginning. @param {(text: string) => void} warn */
    reportTo(warn: (text: string) => void): void;
    /** The first line, which describes a node. @returns {Promise<Answer>} */
    description(): Promise<Answer>;
    /** Ends the process. Rejects if it fails while it stops, or has to be killed. */
    stop(): Promise<void>;
}
