export { ChordConnection };
export { ChordSocket };
export { get_hashes };
import { BaseSocket, Protocol } from "./base.js";
import type { Key } from "../codec.js";
import type { Dictionary } from "../dictionary.js";
import type { Address, Peer } from "./base.js";
/** @import { Key } from "../codec.js" */
/** @import { Dictionary } from "../dictionary.js" */
/** @import { Address, Peer } from "./base.js" */
/** A peer of a `ChordSocket`. The node owns the connection itself. */
declare class ChordConnection {
    id: string;
    send: (type: number, packets: unknown[]) => Promise<unknown>;
    /** @param {Peer} peer */
    constructor({ id, send }: Peer);
    /** The id as a number. */
    get id_10(): bigint;
}
/**
 * Stores nothing until `join`. A socket that uses a key before it has any connection joins by itself,
 * as a ring of one. Also emits `add`, `delete`, `caught_up`, `stale` and `resumed`. The ring is
 * available, unless the protocol's option `partition` or `RS2P_PARTITION` names another mode.
 * @extends {BaseSocket<Dictionary>}
 */
declare class ChordSocket extends BaseSocket<Dictionary> {
    #private;
    /** @param {string} addr @param {number} port @param {Protocol | null} [protocol] @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: Protocol | null, out?: Address);
    /** The id as a number, once `ready` has resolved. */
    get id_10(): bigint | undefined;
    /** @param {string} addr @param {number} port */
    connect(addr: string, port: number): Promise<boolean>;
    join(): Promise<void>;
    /**
     * Without a `timeout`, rejects if the ring does not answer, because the key may exist.
     * @param {Key} given @param {unknown} [fallback] @param {number} [timeout] Seconds until it gives `fallback`.
     */
    get(given: Key, fallback?: unknown, timeout?: number): Promise<any>;
    /** @param {Key} given @param {unknown} value */
    set(given: Key, value: unknown): Promise<void>;
    /** @param {Key} given */
    del(given: Key): Promise<undefined>;
    /** @param {Key} given @param {object} delta */
    apply_delta(given: Key, delta: object): Promise<any>;
    /**
     * Sets several keys, and deletes those with `null` or `undefined`. Changes none if one is too large.
     * @param {Record<string, unknown>} entries
     */
    update(entries: Record<string, unknown>): Promise<void>;
    /**
     * The keys that were announced so far, and those of its own writes. `copy` asks the ring instead.
     * @returns {Generator<Buffer, void>}
     */
    keys(): Generator<Buffer, void>;
    values(): Generator<Promise<any>, void, unknown>;
    /** @returns {Generator<[Buffer, Promise<any>]>} */
    items(): Generator<[Buffer, Promise<any>]>;
    /** @param {Key} given @param {unknown} [fallback] */
    pop(given: Key, fallback?: unknown): Promise<any>;
    popitem(): (Buffer<ArrayBufferLike> | Promise<any>)[] | undefined;
    copy(): Promise<any>;
    /** @protected @template T @param {(node: Dictionary) => Promise<T>} action @returns {Promise<T>} */
    protected run<T>(action: (node: Dictionary) => Promise<T>): Promise<T>;
    /** @protected @param {string} id */
    protected peer(id: string): ChordConnection;
    /** @protected @param {Dictionary} node */
    protected subscribe(node: Dictionary): Promise<void>;
}
/** The five places of a key in a ring of js2p. @param {Key} key */
declare function get_hashes(key: Key): bigint[];
