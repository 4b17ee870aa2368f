/** Brings the history's schema up to date: wholly or not at all, and one run at a time. */
import pg from "pg";
import type { Secret } from "../../../worker/std/secret.ts";
import { connectionTo, reasonOf } from "./connection.ts";

/** SQL by name, oldest first. */
export type Migrations = Readonly<Record<string, string>>;

/** The lock ends with the transaction, so it also works through a connection pooler. */
const BEGIN = `
  BEGIN ISOLATION LEVEL READ COMMITTED;
  SELECT pg_advisory_xact_lock(hashtext('rimrock.migrations'));
  DO $$ BEGIN
    IF current_setting('server_encoding') <> 'UTF8' THEN
      RAISE 'the database must have the encoding UTF8';
    END IF;
    -- IF NOT EXISTS would need the right to create schemas even if this one exists.
    IF to_regnamespace('rimrock') IS NULL THEN CREATE SCHEMA rimrock; END IF;
  END $$;
  CREATE TABLE IF NOT EXISTS rimrock.migrations (
    name text PRIMARY KEY,
    applied timestamptz NOT NULL DEFAULT now()
  )`;

/** Returns the names that it has applied. Throws a sentence. */
export async function migrate(url: Secret, migrations: Migrations): Promise<readonly string[]> {
  const client = new pg.Client(connectionTo(url));
  // The running query gets the same error.
  client.on("error", () => {});
  try {
    await client.connect();
    await client.query(BEGIN);
    const { rows } = await client.query<{ name: string }>("SELECT name FROM rimrock.migrations");
    const due = Object.entries(migrations).filter(
      ([name]) => !rows.some((row) => row.name === name),
    );
    for (const [name, statements] of due) {
      await client.query(statements);
      await client.query("INSERT INTO rimrock.migrations (name) VALUES ($1)", [name]);
    }
    await client.query("COMMIT");
    return due.map(([name]) => name);
  } catch (error) {
    throw new Error(
      `cannot migrate the database at DATABASE_URL: ${reasonOf(error)}. It is safe to run this again.`,
    );
  } finally {
    await client.end();
  }
}
