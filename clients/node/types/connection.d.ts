export { Connection };
export { encodeWords };
import { Rs2pError, closed } from "./error.js";
import type { Answer, Binary } from "./codec.js";
export type Output = {
    write(data: string | Uint8Array): unknown;
    cork?(): void;
    uncork?(): void;
};
export type Endpoint = {
    name: string;
    isRemote: boolean;
    /**
     * Returns a function that ends
     * the connection. Data arrives in a buffer that `read` only borrows.
     */
    dial: (use: (output: Output) => void, fail: (error: Rs2pError) => void, read: (buffer: Binary, length: number) => void) => () => void;
    /**
     * The same endpoint for a second series of connections.
     */
    fork?: () => Endpoint;
};
/** @import { Answer, Binary } from "./codec.js" */
/** @typedef {{ write(data: string | Uint8Array): unknown, cork?(): void, uncork?(): void }} Output */
/**
 * @typedef {object} Endpoint
 * @property {string} name
 * @property {boolean} isRemote
 * @property {(use: (output: Output) => void, fail: (error: Rs2pError) => void,
 *   read: (buffer: Binary, length: number) => void) => () => void} dial Returns a function that ends
 *   the connection. Data arrives in a buffer that `read` only borrows.
 * @property {() => Endpoint} [fork] The same endpoint for a second series of connections.
 */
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
    /** Sends at the end of this tick, or at `flush`. @param {string | Uint8Array} data */
    write(data: string | Uint8Array): void;
    /** Sends at once, unless earlier data waits. @param {string} line */
    writeNow(line: string): void;
    flush(): void;
    end(error?: Rs2pError): void;
}
/**
 * Refuses what would make a node close a connection without calls, which other commands share.
 * @param {string[]} words
 */
declare function encodeWords(words: string[]): string;
