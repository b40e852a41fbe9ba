export { Watch };
import type { Request } from "./call.js";
import type { Answer } from "./codec.js";
import type { Control } from "./control.js";
import type { CallOptions } from "./options.js";
import type { View } from "./view.js";
export type Source = {
    words: Request["words"];
    /**
     * It watches keys, so only the latest change of each has to wait.
     */
    hasKeys?: boolean;
    /**
     * Other events take no room.
     */
    wants?: (event: Answer) => boolean;
    /**
     * It continues after a gap.
     */
    view?: View;
};
/** @import { Call, Request } from "./call.js" */
/** @import { Answer } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { CallOptions } from "./options.js" */
/** @import { View } from "./view.js" */
/**
 * @typedef {object} Source
 * @property {Request["words"]} words
 * @property {boolean} [hasKeys] It watches keys, so only the latest change of each has to wait.
 * @property {(event: Answer) => boolean} [wants] Other events take no room.
 * @property {View} [view] It continues after a gap.
 */
/**
 * A subscription for one `for await` loop. It ends when it or its client is closed, and throws if
 * it cannot continue, or if its signal aborts.
 * @template T
 */
declare class Watch<T> {
    #private;
    /** @param {Control} control @param {Source} source @param {(event: Answer) => T} convert */
    constructor(control: Control, source: Source, convert: (event: Answer) => T);
    /** Called once, by the client. @param {CallOptions} options */
    subscribe({ signal, timeout }?: CallOptions): Promise<this>;
    /** @returns {Promise<IteratorResult<T, void>>} */
    next(): Promise<IteratorResult<T, void>>;
    /** @returns {AsyncGenerator<T, void>} */
    [Symbol.asyncIterator](): AsyncGenerator<T, void>;
    close(): void;
}
