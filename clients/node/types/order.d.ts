export { Order };
import type { Call, Limit } from "./call.js";
export type Strictness = "keys" | "turns" | "all";
export type Group = {
    lane: string;
    /**
     * Without one, the group has a single call.
     */
    mode: string | undefined;
    /**
     * Its calls that are not over.
     */
    size: number;
    /**
     * Its calls, until the earlier groups are over.
     */
    waiting: Turn[] | undefined;
    next: Group | undefined;
    /**
     * See `Call.begin`.
     */
    limit: Limit | undefined;
};
export type Turn = {
    call: Call;
    groups: Group[];
    blocked: number;
    runs: boolean;
    limit?: Limit;
};
/** @import { Call, Limit } from "./call.js" */
/**
 * - `keys`: calls for the same key keep their order.
 * - `turns`: only consecutive reads overlap, and consecutive increments.
 * - `all`: only consecutive reads overlap. This suits a node that answers from its own memory: calls
 *   that follow a write share a connection on which the node keeps the order, and saves them together.
 * @typedef {"keys" | "turns" | "all"} Strictness
 */
/**
 * Consecutive calls in one lane that can run together.
 * @typedef {object} Group
 * @property {string} lane
 * @property {string | undefined} mode Without one, the group has a single call.
 * @property {number} size Its calls that are not over.
 * @property {Turn[] | undefined} waiting Its calls, until the earlier groups are over.
 * @property {Group | undefined} next
 * @property {Limit | undefined} limit See `Call.begin`.
 */
/** @typedef {{ call: Call, groups: Group[], blocked: number, runs: boolean, limit?: Limit }} Turn */
declare class Order {
    #private;
    /** Begins a call when its turn has come. @param {Call} call @param {Strictness} strictness */
    add(call: Call, strictness: Strictness): void;
    /** The replies to all calls so far that are not over. */
    replies(): Promise<import("./codec.js").Answer>[];
    /** @param {Call} call */
    remove(call: Call): void;
}
