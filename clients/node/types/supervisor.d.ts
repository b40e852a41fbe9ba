export { Supervisor };
import { LocalEndpoint } from "./endpoint.js";
import { Rs2pError } from "./error.js";
import type { Program } from "./program.js";
/** @import { Program } from "./program.js" */
/** The node that a client has started. It reports a crash, and can start the node again. */
declare class Supervisor {
    #private;
    endpoint: LocalEndpoint;
    /** @type {() => unknown} */
    onStart: () => unknown;
    /** @param {() => Program} launch @param {boolean} restarts @param {(text: string) => void} warn */
    constructor(launch: () => Program, restarts: boolean, warn: (text: string) => void);
    get pid(): number | undefined;
    /** Returns the node's description. */
    start(): Promise<import("./codec.js").Answer>;
    /** Names the crash instead of the socket. @param {Rs2pError} error */
    explain(error: Rs2pError): Rs2pError;
    endRestarts(): void;
    /** @param {boolean} isLossKnown Whether the application has seen that the node was gone. */
    stop(isLossKnown: boolean): Promise<void>;
}
