export { SyncSocket };
export { metatuple };
import { BaseSocket, Protocol } from "./base.js";
import type { Key } from "../codec.js";
import type { Dictionary } from "../dictionary.js";
import type { Address } from "./base.js";
/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */
/** @import { Address } from "./base.js" */
/** The writer of a value, and the time of the write in seconds since 1970. */
declare class metatuple {
    owner: string | undefined;
    timestamp: number | undefined;
    /** @param {string} [owner] @param {number} [timestamp] */
    constructor(owner?: string, timestamp?: number);
}
/**
 * Reads are synchronous, from a copy of the node's replica. Also emits `update`, `delete`, `stale`
 * and `resumed`. A write throws if another node has the lease. If this socket cannot know that yet,
 * its promise rejects.
 * @extends {BaseSocket<Dictionary>}
 */
declare class SyncSocket extends BaseSocket<Dictionary> {
    #private;
    /**
     * `protocol` and `leasing` can be in either order, because js2p's manual and its code differ.
     * @param {string} addr @param {number} port
     * @param {Protocol | boolean | null} [third] @param {Protocol | boolean | null} [fourth]
     * @param {Address} [out]
     */
    constructor(addr: string, port: number, third?: Protocol | boolean | null, fourth?: Protocol | boolean | null, out?: Address);
    /** @param {Key} key @param {unknown} [fallback] */
    get(key: Key, fallback?: unknown): any;
    /** @param {Key} given @param {unknown} value */
    set(given: Key, value: unknown): Promise<void>;
    /** @param {Key} given */
    del(given: Key): Promise<void>;
    /** @param {Key} given @param {object} delta */
    apply_delta(given: Key, delta: object): Promise<void>;
    /**
     * Writes nothing if it knows of a lease on one of the keys, or if one is too large.
     * @param {Record<string, unknown>} entries
     */
    update(entries: Record<string, unknown>): Promise<void>;
    /** @returns {Generator<[Buffer, any]>} */
    items(): Generator<[Buffer, any]>;
    /** @returns {Generator<Buffer, void>} */
    keys(): Generator<Buffer, void>;
    values(): Generator<any, void, unknown>;
    /** A refused deletion is an `error` event. @param {Key} key @param {unknown} [fallback] */
    pop(key: Key, fallback?: unknown): any;
    popitem(): any[] | undefined;
    /** @protected @param {Dictionary} node */
    protected subscribe(node: Dictionary): Promise<void>;
}
