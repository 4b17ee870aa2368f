/**
 * Splits texts that exceed one SQLite value: their table keeps the start, `long_text` the rest.
 *
 * 1. A text that fits is never split, so nearly every row costs one write.
 * 2. The set of split texts is cached, and reloaded after a rollback.
 */

import { ALWAYS_FITTING_LENGTH } from "../../protocol/limits.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { splitText } from "../../std/split-text.ts";

/**
 * Bytes of one value at most: SQLite in a Durable Object takes 2 MB, and a little is left for what
 * is beside it. https://developers.cloudflare.com/durable-objects/platform/limits/
 */
const VALUE_BYTES = 1_900_000;

type Run = (statement: string, ...parameters: (string | number)[]) => void;

export class LongTexts {
  readonly #sql: SqlStorage;
  readonly #run: Run;
  #known: Set<string> | undefined;

  /** `run`: executes a statement that writes. */
  constructor(sql: SqlStorage, run: Run) {
    this.#sql = sql;
    this.#run = run;
  }

  /** Stores the overflow, and returns the part for the text's own table. */
  put(table: string, number: number, text: string): string {
    this.delete(table, number);
    if (fits(text)) return text;
    this.#names().add(nameOf(table, number));
    const [first = "", ...rest] = splitText(text, ALWAYS_FITTING_LENGTH);
    for (const [part, each] of rest.entries()) {
      const insert = "INSERT INTO long_text (owner, number, part, text) VALUES (?, ?, ?, ?)";
      this.#run(insert, table, number, part, each);
    }
    return first;
  }

  /** The whole of a text that begins with `first`. */
  join(table: string, number: number, first: string): string {
    const names = this.#names();
    if (names.size === 0 || !names.has(nameOf(table, number))) return first;
    const query = "SELECT text FROM long_text WHERE owner = ? AND number = ? ORDER BY part";
    const rest = this.#sql.exec<{ text: string }>(query, table, number).toArray();
    return first + rest.map(({ text }) => text).join("");
  }

  /** Call this before replacing or deleting a text. */
  delete(table: string, number: number): void {
    if (!this.#names().delete(nameOf(table, number))) return;
    this.#run("DELETE FROM long_text WHERE owner = ? AND number = ?", table, number);
  }

  clear(table: string): void {
    this.#run("DELETE FROM long_text WHERE owner = ?", table);
    this.#known = undefined;
  }

  /** The transaction that called this was undone. */
  forget(): void {
    this.#known = undefined;
  }

  #names(): Set<string> {
    if (this.#known !== undefined) return this.#known;
    const query = "SELECT DISTINCT owner, number FROM long_text";
    const found = this.#sql.exec<{ owner: string; number: number }>(query).toArray();
    this.#known = new Set(found.map(({ owner, number }) => nameOf(owner, number)));
    return this.#known;
  }
}

function fits(text: string): boolean {
  if (text.length <= ALWAYS_FITTING_LENGTH) return true;
  return text.length <= VALUE_BYTES && utf8Length(text) <= VALUE_BYTES;
}

function nameOf(table: string, number: number): string {
  return `${table}/${number}`;
}
