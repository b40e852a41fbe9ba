export { BaseSocket };
export { MeshSocket };
export { Protocol };
export { flags };
import { EventEmitter } from "node:events";
import rs2p = require("../index.js");
import type { Mesh } from "../mesh.js";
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
/** @import { Answer } from "../codec.js" */
/** @import { Mesh } from "../mesh.js" */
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
     * @param {import("../index.js").Options} options For its nodes, such as `program` or `insecure`.
     */
    constructor(subnet: string, encryption?: string, options?: import("../index.js").Options);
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
     * @param {(options: import("../index.js").Options) => Promise<N>} start
     * @param {Address} addr @param {Protocol} protocol @param {Address} [out_addr]
     */
    constructor(start: (options: import("../index.js").Options) => Promise<N>, addr: Address, protocol: Protocol, out_addr?: Address);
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
    /** Lets later calls wait for one that has just begun. If that rejects, so do they. @protected @param {Promise<unknown>} call */
    protected waitFor(call: Promise<unknown>): void;
    /** @protected @param {N} node */
    protected subscribe(node: N): Promise<void>;
    /** @protected @template T @param {AsyncIterable<T>} events @param {(event: T) => unknown} use */
    protected follow<T>(events: AsyncIterable<T>, use: (event: T) => unknown): Promise<void>;
    /** @protected @param {string} id @returns {Peer} */
    protected peer(id: string): Peer;
}
/** @extends {BaseSocket<Mesh>} */
declare class MeshSocket extends BaseSocket<Mesh> {
    /** @param {string} addr @param {number} port @param {Protocol | null} [protocol] @param {Address} [out] */
    constructor(addr: string, port: number, protocol?: Protocol | null, out?: Address);
    /** The other sockets have all methods of this one. @param {object} socket @returns {boolean} */
    static [Symbol.hasInstance](socket: object): boolean;
}
