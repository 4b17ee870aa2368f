/**
 * A bounded cache with two generations. A lookup moves its value to the young one; when that is
 * full it replaces the old one. So it keeps at least the last `most` values, and at most twice
 * that. With `weigh`, a large value counts as several.
 */
export class Recent<K, V> {
  readonly #most: number;
  readonly #weigh: (value: V) => number;
  /** What the young values weigh beyond one each. */
  #extra = 0;
  #young = new Map<K, V>();
  #old = new Map<K, V>();

  constructor(most: number, weigh: (value: V) => number = () => 1) {
    this.#most = most;
    this.#weigh = weigh;
  }

  /** The cached value, computed by `make` on a miss. */
  of(key: K, make: (key: K) => V): V {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const value = this.#old.get(key) ?? make(key);
    this.set(key, value);
    return value;
  }

  get(key: K): V | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  delete(key: K): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }

  set(key: K, value: V): void {
    if (this.#young.size + this.#extra >= this.#most) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#extra = 0;
    }
    this.#extra += this.#weigh(value) - 1;
    this.#young.set(key, value);
  }
}
