export { connected };
export { settings };
import type { ClientOptions } from "./index.js";
import type { Mesh } from "./mesh.js";
/** @import { ClientOptions } from "./index.js" */
/** @import { Mesh } from "./mesh.js" */
/** Tries each endpoint once. @template {Mesh} T @param {T} node */
declare function connected<T extends Mesh>(node: T): Promise<T>;
/** @param {ClientOptions} options */
declare function settings({ timeout, ordered, onWarning }: ClientOptions): {
    timeout: number;
    ordered: boolean | undefined;
    onWarning: (text: string) => void;
};
