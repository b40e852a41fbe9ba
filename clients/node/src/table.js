"use strict";

/**
 * A Map that keeps its newest entry in fields. V8 reallocates a Map whenever that becomes empty,
 * which calls that follow each other would pay for several times. No value is `undefined`.
 * @template K, V
 */
class Table {
  /** @type {Map<K, V>} */
  #older = new Map();
  /** @type {K | undefined} */
  #key;
  /** @type {V | undefined} */
  #value;

  get size() {
    return this.#older.size + (this.#value === undefined ? 0 : 1);
  }

  /** @param {K} key */
  get(key) {
    if (key === this.#key) return this.#value;
    return this.#older.size === 0 ? undefined : this.#older.get(key);
  }

  /** @param {K} key @param {V} value */
  set(key, value) {
    if (key !== this.#key) {
      if (this.#older.size > 0 && this.#older.has(key)) return void this.#older.set(key, value);
      if (this.#value !== undefined) this.#older.set(/** @type {K} */ (this.#key), this.#value);
    }
    this.#key = key;
    this.#value = value;
  }

  /** Returns whether it had the key. @param {K} key */
  delete(key) {
    if (key !== this.#key) return this.#older.delete(key);
    this.#key = this.#value = undefined;
    return true;
  }

  /** A copy, from the oldest entry on. */
  entries() {
    const entries = [...this.#older];
    if (this.#value !== undefined) entries.push([/** @type {K} */ (this.#key), this.#value]);
    return entries;
  }
}

exports.Table = Table;
