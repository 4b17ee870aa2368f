/** A real PostgreSQL in a folder of its own, on a free loopback port. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import pg from "pg";
import type { Migrations } from "../../agent/cli/database/migrate.ts";
import { defined } from "../../worker/std/assert.ts";
import { Secret } from "../../worker/std/secret.ts";
import { freePort, ROOT, until } from "../e2e/harness.ts";
import { postgresPrograms } from "./require.ts";

export const PASSWORD = "hush-hush";

export function historyMigrations(): Migrations {
  const folder = join(ROOT, "migrations/history");
  const files = readdirSync(folder).filter((name) => name.endsWith(".sql"));
  return Object.fromEntries(
    files
      .sort()
      .map((name) => [name.replace(".sql", ""), readFileSync(join(folder, name), "utf8")]),
  );
}

export class Postgres {
  readonly #folder: string;
  readonly #port: number;
  readonly #settings: readonly string[];
  #server: ChildProcess | undefined;

  constructor(folder: string, port: number, settings: readonly string[]) {
    this.#folder = folder;
    this.#port = port;
    this.#settings = settings;
  }

  /** Keeps the data that the folder has. `settings`: such as `fsync=off`. */
  static async start(folder: string, settings: readonly string[] = []): Promise<Postgres> {
    if (!existsSync(join(folder, "data"))) initialize(folder);
    const postgres = new Postgres(folder, await freePort(), settings);
    await postgres.resume();
    return postgres;
  }

  url(database = "postgres", password = PASSWORD): Secret {
    return new Secret(`postgresql://rimrock:${password}@127.0.0.1:${this.#port}/${database}`);
  }

  async connect(database?: string): Promise<pg.Client> {
    const client = new pg.Client(this.url(database).reveal()).on("error", () => {});
    await client.connect();
    return client;
  }

  async rows(statement: string, database?: string) {
    const client = await this.connect(database);
    return (await client.query(statement).finally(() => client.end())).rows;
  }

  async resume(): Promise<void> {
    const settings = [
      `port=${this.#port}`,
      "listen_addresses=127.0.0.1",
      "unix_socket_directories=",
      ...this.#settings,
    ];
    const server = spawn(
      program("postgres"),
      ["-D", "data", ...settings.map((text) => `--${text}`)],
      {
        ...owner(),
        cwd: this.#folder,
        stdio: ["ignore", "ignore", "pipe"],
      },
    );
    this.#server = server;
    let log = "";
    server.stderr.on("data", (text) => {
      log = `${log}${text}`.slice(-2_000);
    });
    await until(() => this.rows("SELECT").catch(() => false), {
      what: () => `PostgreSQL answers; it says:\n${log}`,
      unless: () => server.exitCode !== null,
      withinMs: 120_000,
    });
  }

  /** Crashes in the first batch of tasks that `work` causes. The next start must recover. */
  async crashDuringInsert(work: () => Promise<unknown>): Promise<void> {
    const client = await this.connect();
    await client.query("BEGIN; LOCK rimrock.tasks IN SHARE MODE");
    const isWaiting = async () =>
      (await client.query("SELECT FROM pg_locks WHERE NOT granted")).rows.length > 0;
    const waiting = until(isWaiting, {
      what: () => "a batch waits for the lock",
      withinMs: 120_000,
    });
    await Promise.all([work(), waiting.then(() => this.#end("SIGQUIT"))]);
  }

  stop(): Promise<void> {
    return this.#end("SIGINT");
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    if (this.#server?.kill(signal)) await once(this.#server, "exit");
  }
}

function initialize(folder: string): void {
  const user = owner();
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "password"), PASSWORD);
  if (user) for (const name of [".", "password"]) chownSync(join(folder, name), user.uid, user.gid);
  const flags =
    "-D data -U rimrock -A scram-sha-256 --pwfile password -E UTF8 --no-locale --no-sync";
  execFileSync(program("initdb"), flags.split(" "), { ...user, cwd: folder });
}

const NOBODY = 65_534;

/** PostgreSQL refuses to run as root. */
function owner(): { uid: number; gid: number } | undefined {
  return process.geteuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
}

function program(name: string): string {
  return join(
    defined(postgresPrograms(), "PostgreSQL is installed: apt-get install postgresql"),
    name,
  );
}
