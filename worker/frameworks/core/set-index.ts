import type { Follower } from "./tables.ts";

const NONE: ReadonlySet<string> = new Set();

/** The keys of a table's rows, filed under any number of headings each. */
export class SetIndex<Heading = string> {
  readonly #sets = new Map<Heading, Set<string>>();

  /** In the order of filing. */
  get(heading: Heading): ReadonlySet<string> {
    return this.#sets.get(heading) ?? NONE;
  }

  has(heading: Heading): boolean {
    return this.#sets.has(heading);
  }

  headings(): Iterable<Heading> {
    return this.#sets.keys();
  }

  follower<R>(headingsOf: (row: R) => readonly Heading[]): Follower<R> {
    return (key, before, after) => {
      const headings = new Set(after === undefined ? [] : headingsOf(after));
      for (const heading of before === undefined ? [] : headingsOf(before)) {
        if (headings.has(heading)) continue;
        const keys = this.#sets.get(heading);
        if (keys?.delete(key) && keys.size === 0) this.#sets.delete(heading);
      }
      for (const heading of headings) {
        this.#sets.set(heading, (this.#sets.get(heading) ?? new Set<string>()).add(key));
      }
    };
  }
}
