export { only };
export { keyOptions };
export { checkDuration };
export { checkTimeout };
export { onAbort };
export { CALL };
export type CallOptions = {
    /**
     * Cancels the call, which rejects with the signal's reason. A write
     * may still take effect.
     */
    signal?: AbortSignal;
    /**
     * Milliseconds from the call until it rejects with `timeout`.
     */
    timeout?: number;
};
/**
 * @typedef {object} CallOptions
 * @property {AbortSignal} [signal] Cancels the call, which rejects with the signal's reason. A write
 *   may still take effect.
 * @property {number} [timeout] Milliseconds from the call until it rejects with `timeout`.
 */
/**
 * Returns the options, unless one has another name than those given.
 * @template {object} T
 * @param {T | undefined} options @param {readonly string[]} names @returns {Partial<T>}
 */
declare function only<T extends object>(options: T | undefined, names: readonly string[]): Partial<T>;
/**
 * The options of a method for one key. In their place, `keys.map(node.get, node)` passes an index
 * and the array.
 * @param {CallOptions | undefined} options @param {IArguments} all
 */
declare const keyOptions: (options: CallOptions | undefined, all: IArguments) => Partial<CallOptions>;
/** Refuses what is no duration. @param {unknown} time */
declare function checkDuration(time: unknown): void;
/** @param {number} timeout */
declare function checkTimeout(timeout: number): void;
/**
 * Calls `abort` when the signal aborts, and returns a function that undoes this. Many calls can share
 * a signal, and Node.js would warn of more than ten listeners.
 * @param {AbortSignal} signal @param {() => void} abort @returns {() => void}
 */
declare function onAbort(signal: AbortSignal, abort: () => void): () => void;
/** The names of `CallOptions`. */
declare const CALL: string[];
