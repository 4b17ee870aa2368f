/** Transactions over Neon's HTTP interface. An open socket would keep the master object awake. */
import { neon, neonConfig } from "@neondatabase/serverless";
import { type SQL, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/neon-http";
import type { Secret } from "../std/secret.ts";
import { BRIDGE_HOST } from "./settings.ts";

/** Runs the statements in one request and one transaction, and returns the rows of each. */
export type Transact = <Rows extends readonly unknown[]>(
  ...statements: readonly SQL[]
) => Promise<{ [At in keyof Rows]: readonly Rows[At][] }>;

const ANSWER_MS = 15_000;
/** The server gives up first. Compiling a query would take longer than running it. */
const LIMITS = sql`select set_config('statement_timeout', '10s', true), set_config('jit', 'off', true)`;

// The driver has this setting only globally.
const usual = neonConfig.fetchEndpoint;
neonConfig.fetchEndpoint = (host, port, options) => {
  if (host === BRIDGE_HOST) return `http://${host}:${port}/sql`;
  return typeof usual === "string" ? usual : usual(host, port, options);
};

export function transactOn(url: Secret): Transact {
  return async (...statements) => {
    // The timer of `AbortSignal.timeout` would outlast the answer.
    const abort = new AbortController();
    const timer = setTimeout(
      () => abort.abort(new Error(`no response within ${ANSWER_MS / 1_000} s`)),
      ANSWER_MS,
    );
    try {
      const db = drizzle(neon(url.reveal(), { fetchOptions: { signal: abort.signal } }));
      const [, ...results] = await db.batch([
        db.execute(LIMITS),
        ...statements.map((statement) => db.execute(statement)),
      ]);
      // Only the caller knows the columns of its statements.
      return results.map(({ rows }) => rows) as never;
    } finally {
      clearTimeout(timer);
    }
  };
}
