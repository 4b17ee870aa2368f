/**
 * The SQLite tables of a master object: the log of commits, and the pages of each durable table of
 * the core and each table of cold texts.
 *
 * The key is an SQLite rowid, so there is no second index whose writes would be billed. The core
 * alone knows what is in a row, and adding a field needs no migration. SQL cannot change rows: they
 * are packed, and the latest are in the log. A large text is a compressed BLOB, and one that is too
 * long for one value goes on in `longText`. Migrations are generated from this file into
 * `migrations/master` and are append only.
 *
 * After a change: copy this file into an empty folder and `migrations/master` to `./master` there,
 * `npm i drizzle-kit@0.31.11 drizzle-orm@0.45.4` (drizzle-kit finds drizzle-orm only beside
 * itself), and run `npx drizzle-kit generate --dialect sqlite --driver durable-sqlite --schema
 * ./schema.ts
 * --out ./master`; then commit what is new in it.
 */
import { integer, primaryKey, sqliteTable, text } from "drizzle-orm/sqlite-core";

const rows = <Name extends string>(name: Name) =>
  sqliteTable(name, { seq: integer("seq").primaryKey(), text: text("text").notNull() });

const texts = <Name extends string>(name: Name) =>
  sqliteTable(name, { number: integer("number").primaryKey(), text: text("text").notNull() });

export const log = texts("log");

/** The name `cluster` belongs to the view that stops releases before format 8. */
export const cluster = rows("cluster_page");
export const counter = rows("counter");
export const framework = rows("framework");
export const completedFramework = rows("completed_framework");
export const agent = rows("agent");
export const goneAgent = rows("gone_agent");
export const task = rows("task");
export const executor = rows("executor");
export const operation = rows("operation");
export const command = rows("command");
export const role = rows("role");
export const audit = rows("audit");
export const acl = rows("acl");
export const credential = rows("credential");
export const secret = rows("secret");
export const hook = rows("hook");
export const builtIn = rows("built_in");
export const authorLimit = rows("author_limit");
export const claim = rows("claim");
export const budget = rows("budget");
export const everyAgent = rows("every_agent");
export const keep = rows("keep");
export const kept = rows("kept");
export const belowDue = rows("below_due");
export const pastUse = rows("past_use");
export const fleet = rows("fleet");
export const fleetMachine = rows("fleet_machine");
export const demand = rows("demand");
export const machine = rows("machine");
export const inverseAnswer = rows("inverse_answer");
export const relay = rows("relay");

export const taskBody = texts("task_body");
export const completedTask = texts("completed_task");
export const event = texts("event");
export const outbox = texts("outbox");
export const archive = texts("archive");
export const delivery = texts("delivery");
export const series = texts("series");
export const usage = texts("usage");
export const sample = texts("sample");

/** What did not fit into the value where a text begins: by its table and number, in parts. */
export const longText = sqliteTable(
  "long_text",
  {
    owner: text("owner").notNull(),
    number: integer("number").notNull(),
    part: integer("part").notNull(),
    text: text("text").notNull(),
  },
  (columns) => [primaryKey({ columns: [columns.owner, columns.number, columns.part] })],
);
