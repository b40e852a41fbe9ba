export { Connection };
export { encodeWords };
import { Rs2pError, closed } from "./error.js";
import type { Answer } from "./codec.js";
import type { Endpoint } from "./endpoint.js";
/** @import { Answer } from "./codec.js" */
/** @import { Endpoint, Output } from "./endpoint.js" */
/** The lines of one connection to a node, with the raw bytes that follow some of them. */
declare class Connection {
    #private;
    /** Why it has ended. @type {Rs2pError | undefined} */
    error: Rs2pError | undefined;
    /** Rises with everything that arrives. */
    activity: number;
    /** Set when an answer is late, and cleared by anything that arrives. */
    isLate: boolean;
    /**
     * @param {Endpoint} endpoint
     * @param {(answer: Answer) => void} onLine
     * @param {(error: Rs2pError) => void} onEnd Called once, and not before the constructor returns.
     */
    constructor(endpoint: Endpoint, onLine: (answer: Answer) => void, onEnd: (error: Rs2pError) => void);
    /** Sends at the end of this tick, or at `flush`. @param {string | Buffer} data */
    write(data: string | Buffer): void;
    /** Sends at once, unless earlier data waits. @param {string} line */
    writeNow(line: string): void;
    flush(): void;
    end(error?: Rs2pError): void;
}
/**
 * Refuses what would make a node up to 0.1.2 close a connection that other commands share.
 * @param {string[]} words
 */
declare function encodeWords(words: string[]): string;
