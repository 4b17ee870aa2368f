/**
 * Serves the part of Neon's HTTP interface that the Worker uses, in front of any PostgreSQL: a POST
 * with statements, which run in one transaction and return their values as text.
 *
 * Tasks on this machine can reach the port. So it has a random password of its own, and connects
 * only to the database that it was started for.
 */
import { randomUUID, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import pg from "pg";
import { describeFailure } from "../../../worker/history/failure.ts";
import { BRIDGE_HOST } from "../../../worker/history/settings.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { connectionTo, reasonOf } from "./connection.ts";

export interface Bridge {
  /** The Worker's DATABASE_URL. */
  readonly url: Secret;
  /** Why the database cannot keep history now, if it cannot. */
  problem(): Promise<string | undefined>;
  close(): void;
}

interface Statement {
  readonly query: string;
  readonly params: unknown[];
}

/** Longer than the Worker waits. Frees the connections to a server that has vanished. */
const QUERY_MS = 20_000;
const AS_TEXT = { getTypeParser: () => (value: string) => value };

export async function startBridge(database: Secret): Promise<Bridge> {
  const pool = new pg.Pool({ ...connectionTo(database), query_timeout: QUERY_MS });
  // A broken connection fails its query, if it has one. Unheard, it would also end this process.
  pool.on("error", () => {}).on("connect", (client) => client.on("error", () => {}));
  const login = `postgresql://rimrock:${randomUUID()}@`;
  const server = createServer(async (request, response) => {
    const [status, body] = hasLogin(request, login) ? await answer(pool, request) : [401, {}];
    response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(body));
  });
  // If this side closed idle connections, it could cross a request.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, BRIDGE_HOST), "listening");
  // A server that listens on TCP has an AddressInfo.
  const { port } = server.address() as AddressInfo;
  return {
    url: new Secret(`${login}${BRIDGE_HOST}:${port}/history`),
    problem: () =>
      transact(pool, [
        { query: "SELECT FROM rimrock.history, rimrock.usage LIMIT 0", params: [] },
      ]).then(
        () => undefined,
        (error: unknown) => `${describeFailure(error)} Cause: ${reasonOf(error)}`,
      ),
    close: () => {
      server.close().closeAllConnections();
      if (!pool.ending) void pool.end();
    },
  };
}

function hasLogin({ headers }: IncomingMessage, login: string): boolean {
  const shown = Buffer.alloc(login.length);
  shown.write(String(headers["neon-connection-string"]));
  return timingSafeEqual(shown, Buffer.from(login));
}

async function answer(pool: pg.Pool, request: IncomingMessage): Promise<[number, object]> {
  try {
    const { queries } = JSON.parse(await text(request));
    return [200, { results: await transact(pool, queries) }];
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    return [400, { message: reasonOf(error), code }];
  }
}

async function transact(pool: pg.Pool, statements: readonly Statement[]): Promise<object[]> {
  const client = await pool.connect();
  const results: object[] = [];
  try {
    await client.query("BEGIN");
    for (const { query, params } of statements) {
      const { fields, rows } = await client.query({
        text: query,
        values: params,
        rowMode: "array",
        types: AS_TEXT,
      });
      results.push({ fields, rows });
    }
    await client.query("COMMIT");
  } catch (error) {
    // Closing the connection rolls back, in whatever state it is.
    client.release(true);
    throw error;
  }
  client.release();
  return results;
}
