export { Registration };
import type { Key } from "./codec.js";
import type { Control } from "./control.js";
import type { CallOptions } from "./options.js";
/** @import { Request } from "./call.js" */
/** @import { Key } from "./codec.js" */
/** @import { Control } from "./control.js" */
/** @import { Link } from "./link.js" */
/** @import { CallOptions } from "./options.js" */
/**
 * A key that ends with its holder. It is written again if it has expired during an outage. A later
 * registration of the key takes it over, also with the same value.
 */
declare class Registration {
    #private;
    /**
     * Aborts if the key is no longer renewed before `close`, as when it was replaced or deleted.
     * @type {AbortSignal}
     */
    signal: AbortSignal;
    /** @private @param {Control} control @param {string} key @param {string} value @param {number} expire */
    private constructor();
    /**
     * @param {Control} control @param {Key} key @param {unknown} value @param {number} expire
     * @param {CallOptions} options
     */
    static open(control: Control, key: Key, value: unknown, expire: number, options: CallOptions): Promise<Registration>;
    /** Deletes the key, unless another holder or value has replaced it. If this rejects, the key expires. */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
}
