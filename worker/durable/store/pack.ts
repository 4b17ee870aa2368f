/**
 * Many texts in one: a line `#[HEAD,[LENGTH,…]]`, then the texts with nothing between them, so
 * nothing is escaped. Lengths count UTF-16 code units; -1 stands for no text.
 */

import { assert } from "../../std/assert.ts";

export interface Pack<Head> {
  readonly head: Head;
  readonly texts: readonly (string | undefined)[];
}

export function pack<Head>({ head, texts }: Pack<Head>): string {
  const lengths = texts.map((text) => text?.length ?? -1);
  return [`#${JSON.stringify([head, lengths])}\n`, ...texts].join("");
}

/** The texts of formats 1 to 7 begin with a bracket or a digit. */
export function isPack(text: string): boolean {
  return text.startsWith("#");
}

export function unpack<Head>(packed: string): Pack<Head> {
  let end = packed.indexOf("\n") + 1;
  const [head, lengths]: [Head, number[]] = JSON.parse(packed.slice(1, end));
  const texts = lengths.map((length) => {
    if (length < 0) return undefined;
    end += length;
    return packed.slice(end - length, end);
  });
  assert(end === packed.length, "a stored pack has the length that its head gives");
  return { head, texts };
}

/** Copies an unpacked text. In V8 a slice keeps its whole pack in memory. */
export function detached(text: string): string {
  return ` ${text}`.slice(1);
}

/** Characters of a text, plus an allowance for its number and its place in a map. */
export function weightOf(text: string | undefined): number {
  return 64 + (text?.length ?? 0);
}
