/** The disk of a framework's object: texts of any length, by space and key. */

import type { KeyRange } from "../core/contract.ts";

export interface Texts {
  get(space: string, key: string): string | undefined;
  /** Undefined deletes the text. Only within a transaction. */
  set(space: string, key: string, text: string | undefined): void;
  keys(space: string, range: KeyRange): readonly string[];
  /** Nothing may be written meanwhile. */
  values(space: string): Iterable<string>;
  spaces(): readonly string[];
  clear(space: string): void;
  /** If `run` throws, nothing was written. */
  transaction<T>(run: () => T): T;
  /** Resolves when everything written so far is durable. */
  sync(): Promise<void>;
}

const PAGE_KEYS = 200;

/** Reads a page at a time, so the space may change meanwhile. */
export function* allKeys(texts: Texts, space: string): Generator<string> {
  let after: string | undefined;
  do {
    const keys = texts.keys(space, { after, limit: PAGE_KEYS });
    yield* keys;
    after = keys[PAGE_KEYS - 1];
  } while (after !== undefined);
}

/** Makes a space a queue: the key sorts after all others, and ends with `tag`. */
export function nextKey(texts: Texts, space: string, tag: string): string {
  const number = Number.parseInt(lastKey(texts, space) ?? "0", 10) + 1;
  return `${String(number).padStart(12, "0")} ${tag}`;
}

export function lastKey(texts: Texts, space: string): string | undefined {
  return texts.keys(space, { order: "DESCENDING", limit: 1 })[0];
}
