export { Table };
/**
 * A Map that keeps its newest entry in fields. V8 reallocates a Map whenever that becomes empty,
 * which calls that follow each other would pay for several times. No value is `undefined`.
 * @template K, V
 */
declare class Table<K, V> {
    #private;
    get size(): number;
    /** @param {K} key */
    get(key: K): V | undefined;
    /** @param {K} key @param {V} value */
    set(key: K, value: V): undefined;
    /** Returns whether it had the key. @param {K} key */
    delete(key: K): boolean;
    /** A copy, from the oldest entry on. */
    entries(): [K, V][];
}
