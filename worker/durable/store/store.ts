/**
 * Stores the master's rows in its object's SQLite: saved each turn, loaded once per life.
 *
 * 1. `save` writes everything or nothing.
 * 2. `load` returns the rows that `durable` marks, as last saved. Their content is opaque here.
 *
 * There is one table per core table and one row per Change. The platform bills written rows, so the
 * store counts them and has no secondary index.
 */

import { getTableName, type Table } from "drizzle-orm";
import { drizzle } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import migrations from "../../../migrations/master/migrations.js";
import type { Values } from "../../backup-ports.ts";
import type { ColdChange, ColdReader } from "../../core/state/cold.ts";
import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { Rows, TableName } from "../../core/state/rows.ts";
import type { StoredRows } from "../../core/state/state.ts";
import { ALWAYS_FITTING_LENGTH } from "../../protocol/limits.ts";
import { defined } from "../../std/assert.ts";
import type { Change, Row } from "../../std/table.ts";
import type { WholeStore } from "../backup/records.ts";
import { LongTexts } from "./long-texts.ts";
import type { MasterStore } from "./master-store.ts";
import { pendingWrites, type RowWrites, type TextWrites } from "./pending-writes.ts";
import * as schema from "./schema.ts";

/** Tables of which `durable` marks no row have no place on disk. */
const rowTables: { readonly [T in TableName]: Table | undefined } = {
  cluster: schema.cluster,
  counter: schema.counter,
  framework: schema.framework,
  completedFramework: schema.completedFramework,
  stream: undefined,
  agent: schema.agent,
  goneAgent: schema.goneAgent,
  offer: undefined,
  task: schema.task,
  executor: schema.executor,
  operation: schema.operation,
  update: undefined,
  command: schema.command,
  acl: schema.acl,
  role: schema.role,
  audit: schema.audit,
  credential: schema.credential,
  secret: schema.secret,
  hook: schema.hook,
  builtIn: schema.builtIn,
  authorLimit: schema.authorLimit,
  machine: schema.machine,
  inverseOffer: undefined,
  inverseAnswer: schema.inverseAnswer,
  subscriber: undefined,
  relay: schema.relay,
  relayWatch: undefined,
};

const textTables: { readonly [T in ColdTableName]: Table } = {
  taskBody: schema.taskBody,
  completedTask: schema.completedTask,
  event: schema.event,
  outbox: schema.outbox,
  archive: schema.archive,
  delivery: schema.delivery,
  series: schema.series,
  usage: schema.usage,
  sample: schema.sample,
};

/** What is written in lists: in JSON once more, a text gets twice as long at most. */
const LISTED_LENGTH = ALWAYS_FITTING_LENGTH / 2;
const SCANNED_ROWS = 100;

export class Store implements WholeStore {
  readonly #storage: DurableObjectStorage;
  readonly #longTexts: LongTexts;
  rowsWritten = 0;
  /** Test only: the next transaction fails after its last write. */
  failsNext = false;
  /** Test only: nothing counts as durable until this resolves. */
  durabilityGate: Promise<void> | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.#longTexts = new LongTexts(storage.sql, (...written) => this.#run(...written));
  }

  get sizeBytes(): number {
    return this.#storage.sql.databaseSize;
  }

  async sync(): Promise<void> {
    await this.#storage.sync();
    await this.durabilityGate;
  }

  async migrate(): Promise<void> {
    await migrate(drizzle(this.#storage), migrations);
  }

  load(): StoredRows {
    const rows: { [T in TableName]?: Row[] } = {};
    for (const [name, table] of Object.entries(rowTables) as [TableName, Table | undefined][]) {
      if (table !== undefined) rows[name] = this.#loadTable(table);
    }
    // What was saved from a table of this name is what comes back: `save` is the only writer.
    return rows as { [T in TableName]?: Rows[T][] };
  }

  save(changes: readonly Change[], coldChanges: readonly ColdChange[]): void {
    const writes = pendingWrites(changes, coldChanges);
    if (writes.rows.size === 0 && writes.texts.size === 0) return;
    this.transaction(() => {
      for (const [name, ofTable] of writes.rows) this.#writeRows(name, ofTable);
      for (const [name, ofTable] of writes.texts) this.#writeTexts(name, ofTable);
      if (this.failsNext) {
        this.failsNext = false;
        throw new Error("this transaction was told to fail");
      }
    });
  }

  transaction(run: () => void): void {
    try {
      this.#storage.transactionSync(run);
    } catch (error) {
      this.#longTexts.forget();
      throw error;
    }
  }

  get values(): Values {
    return this.#storage.kv;
  }

  *scan<T extends TableName>(name: T): Generator<Rows[T]> {
    const table = sqlName(name);
    const query = `SELECT seq AS number, row AS text FROM ${table} WHERE seq > ? ORDER BY seq LIMIT ?`;
    for (let last: number | undefined = -1; last !== undefined; ) {
      const page: readonly Put[] = [
        ...this.#texts(table, this.#storage.sql.exec(query, last, SCANNED_ROWS)),
      ];
      for (const [, text] of page) yield JSON.parse(text);
      last = page.at(-1)?.[0];
    }
  }

  count(name: TableName): number {
    return this.#storage.sql.exec<{ n: number }>(`SELECT count(*) AS n FROM ${sqlName(name)}`).one()
      .n;
  }

  span(name: ColdTableName): ReturnType<MasterStore["span"]> {
    const table = getTableName(textTables[name]);
    // SQLite scans the table if one SELECT asks for both.
    const query = `SELECT (SELECT min(number) FROM ${table}) AS first, (SELECT max(number) FROM ${table}) AS last`;
    const { first, last } = this.#storage.sql
      .exec<{ first: number | null; last: number }>(query)
      .one();
    return first === null ? undefined : { first, last };
  }

  clear(name: TableName | ColdTableName): void {
    const table = { ...rowTables, ...textTables }[name];
    if (table === undefined) return;
    this.#run(`DELETE FROM ${getTableName(table)}`);
    this.#longTexts.clear(getTableName(table));
  }

  /** The texts that are kept on disk only, read one by one while a turn runs. */
  get cold(): ColdReader {
    return {
      get: (table, number) => {
        const name = getTableName(textTables[table]);
        const found = this.#storage.sql.exec<{ text: string }>(
          `SELECT text FROM ${name} WHERE number = ?`,
          number,
        );
        const text = found.toArray()[0]?.text;
        return text && this.#longTexts.join(name, number, text);
      },
      range: (table, first, last) => {
        const name = getTableName(textTables[table]);
        const query = `SELECT number, text FROM ${name} WHERE number BETWEEN ? AND ? ORDER BY number`;
        return this.#texts(name, this.#storage.sql.exec(query, first, last));
      },
    };
  }

  #loadTable(table: Table): Row[] {
    const rows: Row[] = [];
    const name = getTableName(table);
    const query = `SELECT seq AS number, row AS text FROM ${name} ORDER BY seq`;
    for (const [, row] of this.#texts(name, this.#storage.sql.exec(query))) {
      rows.push(JSON.parse(row));
    }
    return rows;
  }

  *#texts(
    table: string,
    found: SqlStorageCursor<{ number: number; text: string }>,
  ): Generator<readonly [number: number, text: string]> {
    for (const { number, text } of found) yield [number, this.#longTexts.join(table, number, text)];
  }

  #writeRows(name: TableName, { puts, deletes }: RowWrites): void {
    const table = sqlName(name);
    this.#delete(table, "seq", deletes);
    const texts = puts.map((row) => [row.seq, JSON.stringify(row)] as const);
    // An element that is an object comes out of json_each as its own text, unchanged.
    const listed = { selected: "json_extract(value, '$.seq'), value", element: textOf };
    this.#put({ table, columns: ["seq", "row"], ...listed }, texts);
  }

  #writeTexts(name: ColdTableName, { puts, deletes }: TextWrites): void {
    const table = getTableName(textTables[name]);
    this.#delete(table, "number", deletes);
    const selected = "json_extract(value, '$[0]'), json_extract(value, '$[1]')";
    const listed = { selected, element: (put: Put): string => JSON.stringify(put) };
    this.#put({ table, columns: ["number", "text"], ...listed }, puts);
  }

  #put({ table, columns: [key, value], selected, element }: Target, puts: readonly Put[]): void {
    const insert = `INSERT INTO ${table} (${key}, ${value})`;
    const replace = `ON CONFLICT (${key}) DO UPDATE SET ${value} = excluded.${value}`;
    // A single text is cheaper to bind than to escape and parse again.
    const listedLength = puts.length === 1 ? -1 : LISTED_LENGTH;
    const listed = puts.filter(([, text]) => text.length <= listedLength);
    const numbers = listed.map(([number]) => number);
    this.#longTexts.delete(table, numbers);
    for (const parameter of parameters(listed, element)) {
      this.#run(`${insert} SELECT ${selected} FROM json_each(?) WHERE true ${replace}`, parameter);
    }
    for (const [number, text] of puts) {
      if (text.length <= listedLength) continue;
      const first = this.#longTexts.put(table, number, text);
      this.#run(`${insert} VALUES (?, ?) ${replace}`, number, first);
    }
  }

  #delete(table: string, key: string, numbers: readonly number[]): void {
    if (numbers.length === 0) return;
    this.#longTexts.delete(table, numbers);
    const list = JSON.stringify(numbers);
    this.#run(`DELETE FROM ${table} WHERE ${key} IN (SELECT value FROM json_each(?))`, list);
  }

  #run(statement: string, ...parameters: (string | number)[]): void {
    const cursor = this.#storage.sql.exec(statement, ...parameters);
    cursor.toArray();
    this.rowsWritten += cursor.rowsWritten;
  }
}

type Put = readonly [number: number, text: string];

/** Where texts go, and how a list of them is written and read by one statement. */
interface Target {
  readonly table: string;
  readonly columns: readonly [key: string, value: string];
  readonly selected: string;
  readonly element: (put: Put) => string;
}

function sqlName(name: TableName): string {
  return getTableName(defined(rowTables[name], `${name} is a table on disk`));
}

function textOf([, text]: Put): string {
  return text;
}

/** JSON lists of the elements, each list short enough to be bound to one parameter. */
function* parameters(puts: readonly Put[], element: Target["element"]): Iterable<string> {
  let list: string[] = [];
  let length = 0;
  for (const put of puts) {
    const value = element(put);
    if (list.length > 0 && length + value.length > ALWAYS_FITTING_LENGTH) {
      yield `[${list.join(",")}]`;
      list = [];
      length = 0;
    }
    list.push(value);
    length += value.length + 1;
  }
  if (list.length > 0) yield `[${list.join(",")}]`;
}
