export { base };
export { mesh };
export { sync };
export { chord };
export { MeshSocket };
export { SyncSocket };
export { ChordSocket };
export { Protocol };
export { flags };
import { EventEmitter } from "node:events";
import rs2p = require("./index.js");
import type { Key } from "./codec.js";
import type { Dictionary } from "./dictionary.js";
import type { Mesh } from "./mesh.js";
export type Address = [string, number];
export type Peer = {
    id: string;
    send: (type: number, packets: unknown[]) => Promise<unknown>;
};
export type Message = {
    id: string;
    sender: string;
    time: number;
    packets: any[];
    protocol: Protocol;
    reply: (packets: unknown[]) => Promise<unknown>;
};
/** @import { Answer, Key } from "./codec.js" */
/** @import { Dictionary } from "./dictionary.js" */
/** @import { Mesh } from "./mesh.js" */
/** @typedef {[string, number]} Address */
/** @typedef {{ id: string, send: (type: number, packets: unknown[]) => Promise<unknown> }} Peer */
/**
 * `packets[0]` is the sub-flag.
 * @typedef {{ id: string, sender: string, time: number, packets: any[], protocol: Protocol,
 *   reply: (packets: unknown[]) => Promise<unknown> }} Message
 */
declare const flags: Readonly<{
    broadcast: 0;
    whisper: 2;
}>;
/** The identity of a network. */
declare class Protocol {
    subnet: string;
    encryption: string;
    options: rs2p.Options;
    /**
     * @param {string} subnet
     * @param {string} encryption `Plaintext`, `SSL` or `ws`.
     * @param {import("./index.js").Options} options For its nodes, such as `program` or `insecure`.
     */
    constructor(subnet: string, encryption?: string, options?: import("./index.js").Options);
}
/** The writer of a value, and the time of the write in seconds since 1970. */
declare class metatuple {
    owner: string | undefined;
    timestamp: number | undefined;
    /** @param {string} [owner] @param {number} [timestamp] */
    constructor(owner?: string, timestamp?: number);
}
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
 * Emits `connect`, `message`, and `error` if the node fails. Calls wait until the node has started.
 * @template {Mesh} N
 */
declare class BaseSocket<N extends Mesh> extends EventEmitter {
    #private;
    addr: Address;
    out_addr: Address;
    protocol: Protocol;
    /** The client of the node. @type {Promise<N>} */
    ready: Promise<N>;
    /** Why the socket cannot be used any more. @protected @type {Error | undefined} */
    protected failure: Error | undefined;
    /** @type {Map<string, Peer>} */
    routing_table: Map<string, Peer>;
    /** Set once `ready` resolves. @type {string | undefined} */
    id: string | undefined;
    /**
     * @param {(options: import("./index.js").Options) => Promise<N>} start
     * @param {Address} addr @param {Protocol} protocol @param {Address} [out_addr]
     */
    constructor(start: (options: import("./index.js").Options) => Promise<N>, addr: Address, protocol: Protocol, out_addr?: Address);
    /** `"Nominal"`, or the latest errors. */
    get status(): "Nominal" | Error[];
    /** Resolves to whether it has connected. @param {string} addr @param {number} port */
    connect(addr: string, port: number): Promise<boolean>;
    /** @param {Peer} peer */
    disconnect(peer: Peer): Promise<void>;
    /**
     * Resolves to `false` if there are no peers.
     * @param {unknown[]} packets @param {number} flag @param {number} type
     */
    send(packets: unknown[], flag?: number, type?: number): Promise<boolean>;
    /** @overload @returns {Message | undefined} */
    /** @overload @param {number} count @returns {Message[]} */
    /** @param {number} [count] */
    recv(): Message | undefined;
    /** @overload @returns {Message | undefined} */
    /** @overload @param {number} count @returns {Message[]} */
    /** @param {number} [count] */
    recv(count: number): Message[];
    /** @param {(message: Message, peer: Peer) => unknown} handler Returns true to consume it. */
    register_handler(handler: (message: Message, peer: Peer) => unknown): void;
    close(): Promise<void>;
    /** @protected @template T @param {(node: N) => Promise<T>} action */
    protected run<T>(action: (node: N) => Promise<T>): Promise<T>;
    /** @protected @param {N} node */
    protected subscribe(node: N): Promise<void>;
    /** @protected @template T @param {AsyncIterable<T>} events @param {(event: T) => unknown} use */
    protected follow<T>(events: AsyncIterable<T>, use: (event: T) => unknown): Promise<void>;
    /** @protected @param {string} id @returns {Peer} */
    protected peer(id: string): Peer;
}
/** @extends {BaseSocket<Mesh>} */
declare class MeshSocket extends BaseSocket<Mesh> {
    /** @param {string} addr @param {number} port @param {Protocol} protocol @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: Protocol, out?: Address);
}
/**
 * Reads are synchronous, from a copy of the node's replica. Also emits `update`, `delete`, `stale`
 * and `resumed`.
 * @extends {BaseSocket<Dictionary>}
 */
declare class SyncSocket extends BaseSocket<Dictionary> {
    #private;
    /**
     * `protocol` and `leasing` can be in either order, because js2p's manual and its code differ.
     * @param {string} addr @param {number} port
     * @param {Protocol | boolean} [third] @param {Protocol | boolean} [fourth] @param {Address} [out]
     */
    constructor(addr: string, port: number, third?: Protocol | boolean, fourth?: Protocol | boolean, out?: Address);
    /** @param {Key} key @param {unknown} [fallback] */
    get(key: Key, fallback?: unknown): any;
    /** @param {Key} key @param {unknown} value */
    set(key: Key, value: unknown): Promise<void>;
    /** @param {Key} key */
    del(key: Key): Promise<void>;
    /** @param {Key} key @param {object} delta */
    apply_delta(key: Key, delta: object): Promise<void>;
    /** @param {Record<string, unknown>} entries */
    update(entries: Record<string, unknown>): Promise<void>;
    /** @returns {Generator<[Key, any]>} */
    items(): Generator<[Key, any]>;
    keys(): Generator<Key, void, unknown>;
    values(): Generator<any, void, unknown>;
    /** A refused deletion is an `error` event. @param {Key} key @param {unknown} [fallback] */
    pop(key: Key, fallback?: unknown): any;
    popitem(): any[] | undefined;
    /** @protected @param {Dictionary} node */
    protected subscribe(node: Dictionary): Promise<void>;
    /** @protected @param {Dictionary} node @param {{ key: Key, owner?: string }} change */
    protected observe(node: Dictionary, { key }: {
        key: Key;
        owner?: string;
    }): Promise<void>;
}
/**
 * Stores nothing until `join`. Also emits `add`, `delete`, `caught_up`, `stale` and `resumed`.
 * @extends {BaseSocket<Dictionary>}
 */
declare class ChordSocket extends BaseSocket<Dictionary> {
    #private;
    /** @param {string} addr @param {number} port @param {Protocol} protocol @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: Protocol, out?: Address);
    /** The id as a number, once `ready` has resolved. */
    get id_10(): bigint | undefined;
    join(): Promise<void>;
    /**
     * Rejects if the ring does not answer, because the key may exist.
     * @param {Key} key @param {unknown} [fallback] @param {number} [timeout] In seconds.
     */
    get(key: Key, fallback?: unknown, timeout?: number): Promise<any>;
    /** @param {Key} key @param {unknown} value */
    set(key: Key, value: unknown): Promise<void>;
    /** @param {Key} key */
    del(key: Key): Promise<void>;
    /** @param {Key} key @param {object} delta */
    apply_delta(key: Key, delta: object): Promise<any>;
    /** @param {Record<string, unknown>} entries */
    update(entries: Record<string, unknown>): Promise<void>;
    /** The keys that were announced so far, and those of its own writes. `copy` asks the ring instead. */
    keys(): Generator<Key, void, unknown>;
    values(): Generator<Promise<any>, void, unknown>;
    /** @returns {Generator<[Key, Promise<any>]>} */
    items(): Generator<[Key, Promise<any>]>;
    /** @param {Key} key @param {unknown} [fallback] */
    pop(key: Key, fallback?: unknown): Promise<any>;
    popitem(): (Promise<any> | Key)[] | undefined;
    copy(): Promise<any>;
    /** @protected @template T @param {(node: Dictionary) => Promise<T>} action @returns {Promise<T>} */
    protected run<T>(action: (node: Dictionary) => Promise<T>): Promise<T>;
    /** @protected */
    protected knowsKeys(): boolean;
    /** @protected @param {string} id */
    protected peer(id: string): ChordConnection;
    /** @protected @param {Dictionary} node */
    protected subscribe(node: Dictionary): Promise<void>;
}
/** The five places of a key in a ring of js2p. @param {Key} key */
declare function get_hashes(key: Key): bigint[];
declare const base: {
    Protocol: typeof Protocol;
    flags: Readonly<{
        broadcast: 0;
        whisper: 2;
    }>;
};
declare const mesh: {
    MeshSocket: typeof MeshSocket;
    max_outgoing: number;
    default_protocol: Protocol;
};
declare const sync: {
    SyncSocket: typeof SyncSocket;
    metatuple: typeof metatuple;
    default_protocol: Protocol;
};
declare const chord: {
    ChordSocket: typeof ChordSocket;
    ChordConnection: typeof ChordConnection;
    get_hashes: typeof get_hashes;
    max_outgoing: number;
    default_protocol: Protocol;
};
