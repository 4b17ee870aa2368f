/** Texts in an object's SQLite. The first write creates the table; reading leaves nothing. */

import { migrations } from "../../../migrations/framework/migrations.js";
import { splitText } from "../../std/split-text.ts";
import type { KeyRange } from "../core/contract.ts";
import type { Texts } from "./texts.ts";

/** Far below the limit of 2 MB, because a search reads the whole of each row that it passes. */
const PART_LENGTH = 32_000;

export class SqlTexts implements Texts {
  readonly #storage: DurableObjectStorage;
  readonly #onCreated: () => void;
  #exists: boolean;

  /** `onCreated` runs in the transaction of the first write. */
  constructor(storage: DurableObjectStorage, onCreated: () => void) {
    this.#storage = storage;
    this.#onCreated = onCreated;
    this.#exists = this.#migrated() > 0;
    if (this.#exists) this.transaction(() => this.#migrate());
  }

  get(space: string, key: string): string | undefined {
    const parts = this.#column(
      "SELECT text FROM entry WHERE space = ? AND key = ? ORDER BY part",
      space,
      key,
    );
    return parts.length === 0 ? undefined : parts.join("");
  }

  set(space: string, key: string, text: string | undefined): void {
    if (!this.#exists) {
      if (text === undefined) return;
      this.#migrate();
      this.#onCreated();
      this.#exists = true;
    }
    const { sql } = this.#storage;
    const parts = text === "" ? [""] : splitText(text ?? "", PART_LENGTH);
    // An unchanged part is not written, and so not billed.
    const put =
      "INSERT INTO entry VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET text = excluded.text WHERE text <> excluded.text";
    for (const [at, part] of parts.entries()) sql.exec(put, space, key, at, part);
    sql.exec(
      "DELETE FROM entry WHERE space = ? AND key = ? AND part >= ?",
      space,
      key,
      parts.length,
    );
  }

  keys(space: string, { prefix = "", after, order, limit }: KeyRange): readonly string[] {
    // One bound at each end, because SQLite seeks by only one and filters by the others.
    const range =
      order === "DESCENDING"
        ? "?2 AND min(?3, coalesce(?4, ?3))"
        : "max(?2, coalesce(?4, ?2)) AND ?3";
    return this.#column(
      `SELECT key FROM entry WHERE space = ?1 AND key BETWEEN ${range} AND key IS NOT ?4 AND part = 0
       ORDER BY key ${order === "DESCENDING" ? "DESC" : "ASC"} LIMIT ?5`,
      space,
      prefix,
      `${prefix}\u{10ffff}`,
      after ?? null,
      Math.min(limit, Number.MAX_SAFE_INTEGER),
    );
  }

  *values(space: string): Generator<string> {
    if (!this.#exists) return;
    const query = "SELECT part, text FROM entry WHERE space = ? ORDER BY key, part";
    let whole: string | undefined;
    for (const { part, text } of this.#storage.sql.exec<{ part: number; text: string }>(
      query,
      space,
    )) {
      if (part === 0 && whole !== undefined) yield whole;
      whole = part === 0 ? text : whole + text;
    }
    if (whole !== undefined) yield whole;
  }

  spaces(): readonly string[] {
    const spaces: string[] = [];
    // DISTINCT would read every row.
    const query = "SELECT space FROM entry WHERE space > ? ORDER BY space LIMIT 1";
    for (;;) {
      const [next] = this.#column(query, spaces.at(-1) ?? "");
      if (next === undefined) return spaces;
      spaces.push(next);
    }
  }

  clear(space: string): void {
    if (this.#exists) this.#storage.sql.exec("DELETE FROM entry WHERE space = ?", space);
  }

  transaction<T>(run: () => T): T {
    const existed = this.#exists;
    try {
      return this.#storage.transactionSync(run);
    } catch (error) {
      this.#exists = existed;
      throw error;
    }
  }

  sync(): Promise<void> {
    return this.#storage.sync();
  }

  #column(query: string, ...parameters: SqlStorageValue[]): readonly string[] {
    if (!this.#exists) return [];
    return Array.from(
      this.#storage.sql.exec(query, ...parameters).raw<[string]>(),
      ([value]) => value,
    );
  }

  #migrated(): number {
    return this.#storage.kv.get<number>("migrations") ?? 0;
  }

  #migrate(): void {
    const missing = migrations.slice(this.#migrated());
    for (const statements of missing) this.#storage.sql.exec(statements.trim());
    if (missing.length > 0) this.#storage.kv.put("migrations", migrations.length);
  }
}
