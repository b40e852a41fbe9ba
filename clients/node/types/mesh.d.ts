export { Mesh };
import { Watch } from "./watch.js";
import type { Answer } from "./codec.js";
import type { Control } from "./control.js";
import type { CallOptions } from "./options.js";
import type { Supervisor } from "./supervisor.js";
export type Message = {
    id: string;
    /**
     * Verified only in a network whose members sign.
     */
    sender: string;
    /**
     * The peer that has delivered it.
     */
    via: string;
    /**
     * Seconds since 1970.
     */
    time: number;
    /**
     * The sub-flag: 0 for a broadcast, 2 for a whisper.
     */
    flag: number | null;
    packets: any[];
    /**
     * Sends to the sender only.
     */
    reply: (...packets: unknown[]) => Promise<string>;
};
/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { CallOptions } from "./options.js" */
/** @import { Supervisor } from "./supervisor.js" */
/**
 * @typedef {object} Message
 * @property {string} id
 * @property {string} sender Verified only in a network whose members sign.
 * @property {string} via The peer that has delivered it.
 * @property {number} time Seconds since 1970.
 * @property {number | null} flag The sub-flag: 0 for a broadcast, 2 for a whisper.
 * @property {any[]} packets
 * @property {(...packets: unknown[]) => Promise<string>} reply Sends to the sender only.
 */
/** A node with peers and messages. It keeps the process running until `close`. */
declare class Mesh {
    #private;
    /** @protected */
    protected control: Control;
    /** The node that takes the calls. @type {string} */
    id: string;
    /** What `attach` takes. @type {string | undefined} */
    name: string | undefined;
    /** `HOST:PORT` on which the node listens. @type {string} */
    address: string;
    /** The node's process, if this client has started it. */
    pid: number | undefined;
    /** @param {Control} control @param {Answer} description @param {Supervisor} [supervisor] */
    constructor(control: Control, description: Answer, supervisor?: Supervisor);
    /**
     * Runs any command of the JSON interface, independently of other calls. It is never repeated.
     * @param {string[]} words
     */
    command(...words: string[]): Promise<{
        [x: string]: any;
    }>;
    /** Waits until the earlier reads, writes and sends are answered. @param {CallOptions} [options] */
    flush(options?: CallOptions): Promise<void>;
    /** @param {CallOptions} [options] */
    status(options?: CallOptions): Promise<{
        [x: string]: any;
    }>;
    /**
     * @param {CallOptions} [options]
     * @returns {Promise<{ id: string, addr: string, outgoing: boolean }[]>}
     */
    peers(options?: CallOptions): Promise<{
        id: string;
        addr: string;
        outgoing: boolean;
    }[]>;
    /** @param {string} address @param {CallOptions} [options] @returns {Promise<string>} The peer's id. */
    connect(address: string, options?: CallOptions): Promise<string>;
    /** @param {string} id @param {CallOptions} [options] */
    disconnect(id: string, options?: CallOptions): Promise<void>;
    /** Sends to all nodes. @param {unknown[]} packets @returns {Promise<string>} The message's id. */
    send(...packets: unknown[]): Promise<string>;
    /** Sends to the peers only. @param {unknown[]} packets @returns {Promise<string>} */
    whisper(...packets: unknown[]): Promise<string>;
    /** @param {string} id @param {unknown[]} packets @returns {Promise<string>} */
    sendTo(id: string, ...packets: unknown[]): Promise<string>;
    /**
     * Messages from now on. Throws `incomplete` if read late.
     * @param {CallOptions} [options] @returns {Promise<Watch<Message>>}
     */
    messages(options?: CallOptions): Promise<Watch<Message>>;
    /**
     * All events from now on, as the JSON interface has them.
     * @param {CallOptions} [options] @returns {Promise<Watch<Answer>>}
     */
    events(options?: CallOptions): Promise<Watch<Answer>>;
    /**
     * Releases the client's locks and registered keys, disconnects, and stops a node that this client
     * has started. Unanswered calls reject. So does this one if the node ends with a failure, such as
     * never having reached its network, or if it has crashed and no call has shown that.
     */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
}
