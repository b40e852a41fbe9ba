export { Dictionary };
import { Lock } from "./lock.js";
import { Mesh } from "./mesh.js";
import { Registration } from "./registration.js";
import { Watch } from "./watch.js";
import type { Binary, Key } from "./codec.js";
import type { LockOptions } from "./lock.js";
import type { CallOptions } from "./options.js";
export type Expiry = {
    /**
     * Milliseconds until the key is deleted, rounded up to whole seconds.
     */
    expire?: number;
};
export type Leasing = {
    /**
     * `sync`: milliseconds for which other nodes cannot write the key.
     */
    lease?: number;
    /**
     * `sync`: overrides the lease of another node.
     */
    force?: boolean;
};
export type WriteOptions = CallOptions & Expiry & Leasing;
export type WatchOptions = {
    /**
     * The present values and `caught_up` come first.
     */
    current?: boolean;
    /**
     * If the node ends, the watch yields `stale`, then what has changed
     * meanwhile, and then `resumed`. It keeps a digest of each value for that.
     */
    reconnect?: boolean;
};
export type Change = {
    event: "update";
    key: string | Binary;
    value: any;
    current?: true;
    owner?: string;
    timestamp?: number;
} | {
    event: "delete";
    key: string | Binary;
} | {
    event: "stale";
    reason: string;
    incomplete?: string;
} | {
    event: "missed";
    count: number;
    reason?: string;
} | {
    event: "caught_up" | "resumed";
};
/** @import { Request } from "./call.js" */
/** @import { Answer, Binary, Key } from "./codec.js" */
/** @import { LockOptions } from "./lock.js" */
/** @import { CallOptions } from "./options.js" */
/**
 * @typedef {object} Expiry
 * @property {number} [expire] Milliseconds until the key is deleted, rounded up to whole seconds.
 */
/**
 * @typedef {object} Leasing
 * @property {number} [lease] `sync`: milliseconds for which other nodes cannot write the key.
 * @property {boolean} [force] `sync`: overrides the lease of another node.
 */
/** @typedef {CallOptions & Expiry & Leasing} WriteOptions */
/**
 * @typedef {object} WatchOptions
 * @property {boolean} [current] The present values and `caught_up` come first.
 * @property {boolean} [reconnect] If the node ends, the watch yields `stale`, then what has changed
 *   meanwhile, and then `resumed`. It keeps a digest of each value for that.
 */
/**
 * @typedef {{ event: "update", key: string | Binary, value: any, current?: true, owner?: string,
 *     timestamp?: number }
 *   | { event: "delete", key: string | Binary }
 *   | { event: "stale", reason: string, incomplete?: string }
 *   | { event: "missed", count: number, reason?: string }
 *   | { event: "caught_up" | "resumed" }} Change
 */
/** A `sync` or `chord` node. If it may lack a key, a read rejects with `incomplete`. */
declare class Dictionary extends Mesh {
    #private;
    /**
     * `chord`: creates a consistent ring, as `rs2p init` does, and returns `false` if the ring exists
     * already. Rejects with `timeout` unless all nodes of the member's `connect` answer. It is safe to
     * repeat, and does not wait for earlier calls, which may be waiting for the ring.
     * @param {CallOptions} [options] @returns {Promise<boolean>}
     */
    init(options?: CallOptions): Promise<boolean>;
    /** The value, or `undefined` if the key is absent. @param {Key} key @param {CallOptions} [options] */
    get(key: Key, options?: CallOptions): Promise<any>;
    /** @param {Key} key @param {CallOptions} [options] */
    has(key: Key, options?: CallOptions): Promise<boolean>;
    /**
     * The keys that exist, as they were given, with their values. This is no snapshot.
     * @template {Key} K
     * @param {Iterable<K>} keys @param {CallOptions} [options] @returns {Promise<Map<K, any>>}
     */
    getMany<K extends Key>(keys: Iterable<K>, options?: CallOptions): Promise<Map<K, any>>;
    /** @param {Key} key @param {unknown} value @param {WriteOptions} [options] */
    set(key: Key, value: unknown, options?: WriteOptions): Promise<void>;
    /**
     * In a ring, writes only if the key has the expected value, and returns whether it had.
     * `undefined` stands for an absent key in both places. Without `expire`, the key keeps its expiry.
     * @param {Key} key @param {unknown} expected @param {unknown} value
     * @param {CallOptions & Expiry} [options]
     */
    setIf(key: Key, expected: unknown, value: unknown, options?: CallOptions & Expiry): Promise<boolean>;
    /**
     * Sets several keys, or none if one is too large. In a ring, other errors can leave some set.
     * @param {Iterable<[Key, unknown]> | Record<string, unknown>} entries
     * @param {CallOptions & Expiry} [options]
     */
    update(entries: Iterable<[Key, unknown]> | Record<string, unknown>, options?: CallOptions & Expiry): Promise<void>;
    /**
     * Merges fields into a map, and returns the result.
     * @param {Key} key @param {object} fields @param {CallOptions} [options]
     */
    merge(key: Key, fields: object, options?: CallOptions): Promise<any>;
    /**
     * `sync`: changes fields of a map. `null` removes a field.
     * @param {Key} key @param {object} fields @param {CallOptions & { force?: boolean }} [options]
     */
    patch(key: Key, fields: object, options?: CallOptions & {
        force?: boolean;
    }): Promise<void>;
    /**
     * `chord`: adds to an integer atomically, and returns the sum. An absent key counts as 0. `expire`
     * applies only to a key without an expiry.
     * @param {Key} key @param {number | bigint} by @param {CallOptions & Expiry} [options]
     * @returns {Promise<number | bigint>} A `BigInt` if it is not a safe integer.
     */
    increment(key: Key, by?: number | bigint, options?: CallOptions & Expiry): Promise<number | bigint>;
    /**
     * Milliseconds until the key expires, or `null` if it never does. Rejects with `not_found` if the
     * key is absent.
     * @param {Key} key @param {CallOptions} [options] @returns {Promise<number | null>}
     */
    ttl(key: Key, options?: CallOptions): Promise<number | null>;
    /**
     * Gives a key a new time to live, and keeps its value. Returns whether the key exists.
     * @param {Key} key
     * @param {number | null} expire Milliseconds, rounded up to whole seconds; `null` removes the expiry.
     * @param {CallOptions} [options]
     */
    touch(key: Key, expire: number | null, options?: CallOptions): Promise<boolean>;
    /**
     * Sets a key that ends with its holder: `close` deletes it, and it expires if the process dies.
     * `expire` is 10,000 by default.
     * @param {Key} key @param {unknown} value @param {CallOptions & Expiry} [options]
     */
    register(key: Key, value: unknown, options?: CallOptions & Expiry): Promise<Registration>;
    /**
     * Returns whether the key existed.
     * @param {Key} key @param {CallOptions & { force?: boolean }} [options]
     */
    delete(key: Key, options?: CallOptions & {
        force?: boolean;
    }): Promise<boolean>;
    /** Deletes a key, and returns its value or `undefined`. @param {Key} key @param {CallOptions} [options] */
    pop(key: Key, options?: CallOptions): Promise<any>;
    /**
     * Deletes the keys with a prefix, and returns their number. An empty prefix needs `all`.
     * @param {Key} prefix @param {CallOptions & { all?: boolean, force?: boolean }} [options]
     * @returns {Promise<number>}
     */
    clear(prefix?: Key, options?: CallOptions & {
        all?: boolean;
        force?: boolean;
    }): Promise<number>;
    /**
     * The number of keys. With a prefix, this lists them.
     * @param {Key} prefix @param {CallOptions} [options] @returns {Promise<number>}
     */
    size(prefix?: Key, options?: CallOptions): Promise<number>;
    /** @param {Key} prefix @param {CallOptions} [options] @returns {Promise<(string | Binary)[]>} */
    keys(prefix?: Key, options?: CallOptions): Promise<(string | Binary)[]>;
    /** @param {Key} prefix @param {CallOptions} [options] @returns {Promise<[string | Binary, any][]>} */
    entries(prefix?: Key, options?: CallOptions): Promise<[string | Binary, any][]>;
    /**
     * Yields the keys with a prefix in order, with their values, and holds only one page. `timeout`
     * applies to each page.
     * @param {Key} prefix @param {CallOptions} [options] @returns {AsyncGenerator<[string | Binary, any], void>}
     */
    scan(prefix?: Key, options?: CallOptions): AsyncGenerator<[string | Binary, any], void>;
    /**
     * Changes from now on. `signal` also ends the running watch, and `timeout` limits only its start.
     * @param {Key} prefix @param {CallOptions & WatchOptions} [options]
     * @returns {Promise<Watch<Change>>}
     */
    watch(prefix?: Key, options?: CallOptions & WatchOptions): Promise<Watch<Change>>;
    /** Waits for a lock, which the caller releases. @param {Key} key @param {LockOptions} [options] */
    lock(key: Key, options?: LockOptions): Promise<Lock>;
    /**
     * Runs `work` under a lock. Rejects with the error of `work`, or else if the lock was lost.
     * @template T
     * @param {Key} key @param {(lock: Lock) => T | Promise<T>} work @param {LockOptions} [options]
     */
    withLock<T>(key: Key, work: (lock: Lock) => T | Promise<T>, options?: LockOptions): Promise<T>;
}
