export declare var base: {
    Protocol: typeof compat.Protocol;
    flags: Readonly<{
        broadcast: 0;
        whisper: 2;
    }>;
};
export declare var mesh: {
    max_outgoing: number;
    default_protocol: compat.Protocol;
    MeshSocket: typeof MeshSocket;
};
export declare var sync: {
    metatuple: {
        new (owner?: string, timestamp?: number): {
            owner: string | undefined;
            timestamp: number | undefined;
        };
    };
    default_protocol: compat.Protocol;
    SyncSocket: typeof SyncSocket;
};
export declare var chord: {
    ChordConnection: {
        new ({ id, send }: compat.Peer): {
            id: string;
            send: (type: number, packets: unknown[]) => Promise<unknown>;
            get id_10(): bigint;
        };
    };
    get_hashes: (key: Key) => bigint[];
    max_outgoing: number;
    default_protocol: compat.Protocol;
    ChordSocket: typeof ChordSocket;
};
export { MeshSocket };
export { SyncSocket };
export { ChordSocket };
export declare var Protocol: typeof compat.Protocol;
export declare var flags: Readonly<{
    broadcast: 0;
    whisper: 2;
}>;
import compat = require("./compat.js");
import type { Key } from "./codec.js";
import type { Address } from "./compat.js";
import type { Dictionary } from "./dictionary.js";
/** @import { Key } from "./codec.js" */
/** @import { Address } from "./compat.js" */
/** @import { Dictionary } from "./dictionary.js" */
declare class MeshSocket extends compat.MeshSocket {
    /** @param {string} addr @param {number} port @param {compat.Protocol | null} [protocol] @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: compat.Protocol | null, out?: Address);
    /** The other sockets have all methods of this one. @param {object} socket @returns {boolean} */
    static [Symbol.hasInstance](socket: object): boolean;
}
/** A write throws if another node has the lease. If this socket cannot know that yet, its promise rejects. */
declare class SyncSocket extends compat.SyncSocket {
    #private;
    /**
     * @param {string} addr @param {number} port @param {compat.Protocol | boolean | null} [third]
     * @param {compat.Protocol | boolean | null} [fourth] @param {Address} [out]
     */
    constructor(addr: string, port: number, third?: compat.Protocol | boolean | null, fourth?: compat.Protocol | boolean | null, out?: Address);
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
    /** @returns {Generator<[Buffer, any]>} */
    items(): Generator<[Buffer, any]>;
    /** @returns {Generator<Buffer, void>} */
    keys(): Generator<Buffer, void>;
    /** @param {string | symbol} event @param {any[]} args */
    emit(event: string | symbol, ...args: any[]): boolean;
    /** @protected @param {Dictionary} node @param {{ key: Key, owner?: string }} change */
    protected observe(node: Dictionary, change: {
        key: Key;
        owner?: string;
    }): Promise<void>;
}
/** A socket that uses a key before it has any connection joins by itself, as a ring of one. */
declare class ChordSocket extends compat.ChordSocket {
    #private;
    /** @param {string} addr @param {number} port @param {compat.Protocol | null} [protocol] @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: compat.Protocol | null, out?: Address);
    /** @param {string} addr @param {number} port */
    connect(addr: string, port: number): Promise<boolean>;
    /** @param {Key} key @param {unknown} [fallback] @param {number} [timeout] Seconds until it gives `fallback`. */
    get(key: Key, fallback?: unknown, timeout?: number): Promise<any>;
    /** @param {Key} key @param {unknown} value */
    set(key: Key, value: unknown): Promise<void>;
    /** @param {Key} key */
    del(key: Key): Promise<void>;
    /** @param {Key} key @param {object} delta */
    apply_delta(key: Key, delta: object): Promise<any>;
    /** @param {Key} key @param {unknown} [fallback] */
    pop(key: Key, fallback?: unknown): Promise<any>;
    /** @param {Record<string, unknown>} entries */
    update(entries: Record<string, unknown>): Promise<void>;
    copy(): Promise<any>;
    /** @returns {Generator<Buffer, void>} */
    keys(): Generator<Buffer, void>;
    /** @param {string | symbol} event @param {any[]} args */
    emit(event: string | symbol, ...args: any[]): boolean;
    /** @protected */
    protected knowsKeys(): boolean;
    /** @protected @template T @param {(node: Dictionary) => Promise<T>} action @returns {Promise<T>} */
    protected run<T>(action: (node: Dictionary) => Promise<T>): Promise<T>;
}
