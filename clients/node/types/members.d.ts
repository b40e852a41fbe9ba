export { Members };
export { backOff };
import { Call } from "./call.js";
import { Rs2pError, closed, isPassing, refusals } from "./error.js";
import { Link } from "./link.js";
import type { Answer } from "./codec.js";
import type { Endpoint } from "./connection.js";
export type MemberOptions = {
    onWarning?: (text: string) => void;
    /**
     * A restarted node is accepted although its data may be gone.
     */
    acceptsEmpty?: boolean;
    /**
     * Adds why the node does not run.
     */
    explain?: (error: Rs2pError) => Rs2pError;
};
/** @import { Answer } from "./codec.js" */
/** @import { Endpoint } from "./connection.js" */
/**
 * @typedef {object} MemberOptions
 * @property {(text: string) => void} [onWarning]
 * @property {boolean} [acceptsEmpty] A restarted node is accepted although its data may be gone.
 * @property {(error: Rs2pError) => Rs2pError} [explain] Adds why the node does not run.
 */
/** Chooses the node that takes the calls: the local one, or a ready member behind one of its URLs. */
declare class Members {
    #private;
    timeout: number;
    isRemote: boolean;
    /** The link that has taken calls last, even if it has ended. @type {Link | undefined} */
    latest: Link | undefined;
    /** Why calls have to wait. @type {Rs2pError | undefined} */
    problem: Rs2pError | undefined;
    /** From then on, only a release is repeated, once, and no call waits for a member to return. */
    isClosing: boolean;
    /** @type {(node: Answer) => void} */
    onNode: (node: Answer) => void;
    /** @param {Endpoint[]} endpoints @param {number} timeout @param {MemberOptions} options */
    constructor(endpoints: Endpoint[], timeout: number, options: MemberOptions);
    /** By URL, locks and kept keys have a connection of their own, so that no renewal waits behind bulk data. @returns {Members} */
    forHolds(): Members;
    /** Sends a call, or lets it wait for a member. @param {Call} call */
    route(call: Call): void;
    /**
     * Repeats a call that a member has refused without any effect.
     * @param {Call} call @param {Link | undefined} link @param {Rs2pError} error
     */
    reroute(call: Call, link: Link | undefined, error: Rs2pError): Promise<void>;
    /** @param {Call} call */
    forget(call: Call): void;
    /** A renewal on this link is late. @param {Link | undefined} link */
    doubt(link: Link | undefined): void;
    /** Reports a warning, unless it is one of the latest ones. @param {string} text */
    warn(text: string): void;
    /**
     * Waits for some time, until a promise resolves, or until the client is closed.
     * @param {number} milliseconds @param {Promise<unknown>} [early] @returns {Promise<void>}
     */
    pause(milliseconds: number, early?: Promise<unknown>): Promise<void>;
    close(): void;
}
/** Milliseconds before the next attempt. Clients that have failed together spread out. @param {number} count */
declare const backOff: (count: number) => number;
