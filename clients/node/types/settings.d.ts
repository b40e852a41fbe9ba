export { connected };
export { settings };
import type { Mesh } from "./mesh.js";
export type ClientOptions = {
    /**
     * The path of `rs2p`; by default `RS2P_BIN`, that of the package, or that on `PATH`.
     */
    program?: string;
    /**
     * Milliseconds after which a node without a sign of life counts as
     * `unresponsive`; 15,000 by default. It does not limit a slow command of a working node.
     * By URL, it also limits how long a call looks for a member.
     */
    timeout?: number;
    /**
     * Whether reads, writes and sends run in the order of their calls;
     * consecutive reads overlap. By default they do, except by URL. Calls for one key always do.
     */
    ordered?: boolean;
    /**
     * Receives the warnings of the node, instead of
     * `process.emitWarning`.
     */
    onWarning?: (text: string) => void;
};
/** @import { Mesh } from "./mesh.js" */
/**
 * @typedef {object} ClientOptions
 * @property {string} [program] The path of `rs2p`; by default `RS2P_BIN`, that of the package, or that on `PATH`.
 * @property {number} [timeout] Milliseconds after which a node without a sign of life counts as
 *   `unresponsive`; 15,000 by default. It does not limit a slow command of a working node.
 *   By URL, it also limits how long a call looks for a member.
 * @property {boolean} [ordered] Whether reads, writes and sends run in the order of their calls;
 *   consecutive reads overlap. By default they do, except by URL. Calls for one key always do.
 * @property {(text: string) => void} [onWarning] Receives the warnings of the node, instead of
 *   `process.emitWarning`.
 */
/** Tries each endpoint once. @template {Mesh} T @param {T} node */
declare function connected<T extends Mesh>(node: T): Promise<T>;
/** @param {ClientOptions} options */
declare function settings({ timeout, ordered, onWarning }: ClientOptions): {
    timeout: number;
    ordered: boolean | undefined;
    onWarning: (text: string) => void;
};
