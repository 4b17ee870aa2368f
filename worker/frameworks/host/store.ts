/** A core's rows and cold tables, and the host's own values, as JSON texts. */

import { defined } from "../../std/assert.ts";
import type { Change, Row } from "../../std/table.ts";
import type { ColdTable, Stored } from "../core/contract.ts";
import type { Texts } from "./texts.ts";

export class Store implements Stored {
  readonly texts: Texts;
  /** Called before each write. */
  readonly watchers = new Set<(space: string, key: string) => void>();

  constructor(texts: Texts) {
    this.texts = texts;
  }

  rows<R extends Row>(table: string): readonly R[] {
    const rows = Array.from(this.texts.values(`rows/${table}`), (text): R => JSON.parse(text));
    return rows.sort((a, b) => a.seq - b.seq);
  }

  cold<Value>(table: string): ColdTable<Value> {
    return this.space(`cold/${table}`);
  }

  space<Value>(space: string): ColdTable<Value> {
    const { texts } = this;
    const get = (key: string): Value | undefined => {
      const text = texts.get(space, key);
      return text === undefined ? undefined : JSON.parse(text);
    };
    return {
      get,
      put: (key, value) => this.#set(space, key, JSON.stringify(value)),
      delete: (key) => this.#set(space, key, undefined),
      keys: (range) => texts.keys(space, range),
      entries: (range) =>
        texts
          .keys(space, range)
          .map((key) => [key, defined(get(key), "a listed key has its value")]),
    };
  }

  /** Writes each row once, however often it has changed. */
  save(changes: readonly Change[]): void {
    const last = new Map(changes.map((change) => [`${change.table} ${change.key}`, change]));
    for (const { table, key, after } of last.values())
      this.#set(`rows/${table}`, key, after && JSON.stringify(after));
  }

  #set(space: string, key: string, text: string | undefined): void {
    for (const watch of this.watchers) watch(space, key);
    this.texts.set(space, key, text);
  }
}
