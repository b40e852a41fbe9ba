export { later };
export { MAX_DELAY };
/**
 * Runs `work` after some milliseconds, and after the input that has arrived by then. Returns a
 * function that prevents it.
 * @param {number} delay @param {() => void} work @param {boolean} keepsProcess
 */
declare function later(delay: number, work: () => void, keepsProcess?: boolean): () => void;
/** Longer timers would fire at once. */
declare const MAX_DELAY: number;
