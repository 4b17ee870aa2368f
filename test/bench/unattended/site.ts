/** Three machines with a web app, PostgreSQL, a job and arrays, and users who keep using them. */

import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { buildSync } from "esbuild";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { ROOT } from "../../e2e/harness.ts";
import { TestBed } from "../../network/bed.ts";
import { deploy, nodeService, on, ROUTER_PORT, routerFlags } from "../../network/services.ts";
import { type QueueShape, startQueue } from "../../support/endless-queue.ts";
import { postgresPrograms } from "../../support/require.ts";
import type { Machine } from "../../workloads/machine.ts";

const WEB_PORT = 31_080;
const DB_PORT = 31_432;
const PG_CLIENT = "/usr/local/lib/pg.cjs";
const HOST = "shop.example.test";
const PASSWORD = { env: { PGPASSWORD: { secret: "pg" } }, secrets: { pg: { source: "db" } } };

const DATABASE = `PATH=${postgresPrograms()}:$PATH; set -e
if ! test -e data/pg; then
  echo "$PGPASSWORD" >password
  initdb --pgdata data/pg --auth scram-sha-256 --pwfile password --no-locale
  echo 'host all all all scram-sha-256' >>data/pg/pg_hba.conf
  echo 'CREATE TABLE notes (id int)' | postgres --single -D data/pg postgres
fi
exec postgres -D data/pg -h '*' -p $PORT0 -k ''`;

/** The resolver does not retry, so a lost lookup fails its request. */
const APP = `process.title = "shop";
const { Pool } = require("${PG_CLIENT}");
const timeouts = { connectionTimeoutMillis: 2000, query_timeout: 2000 };
const pool = new Pool({ host: "db", port: ${DB_PORT}, user: "postgres", ...timeouts });
pool.on("error", () => {});
const resolver = new dns.promises.Resolver({ tries: 1, timeout: 5000 });
const routes = {
  health: async () => process.uptime(),
  lookup: () => resolver.resolve4("db.marathon.mesos"),
  save: async (id) => (await pool.query("INSERT INTO notes VALUES ($1)", [id])).rowCount,
  notes: async () => (await pool.query("SELECT id FROM notes")).rows.map(({ id }) => id),
};
http.createServer(({ url }, response) => {
  const [, route, id] = url.split("/");
  routes[route](id).then(
    (result) => response.end(JSON.stringify(result)),
    (error) => response.writeHead(500).end(String(error)));
}).listen(80);`;

/** Not beside the database, whose machine never stays dead: only a person can free a volume. */
const ELSEWHERE = { constraints: [["hostname", "UNLIKE", "node1"]] };
/** Batch work always needs new room, so beside the queue its role has a reservation. */
export const BATCH = { role: "chores", cpus: 0.1, mem: 32, retries: 2 };
const BESIDE_QUEUE = "cpus:4;mem:4096;disk:4096;cpus(chores):1";

/** Tasks may be unable to see the checkout. */
function installClient(node: Machine): void {
  const options = {
    absWorkingDir: ROOT,
    bundle: true,
    loader: TEXT_LOADERS,
    platform: "node",
  } as const;
  const stdin = { contents: 'module.exports = require("pg")', resolveDir: ROOT };
  node.write(PG_CLIENT, buildSync({ ...options, stdin, write: false }).outputFiles[0].text);
}

export class Site {
  readonly bed: TestBed;
  readonly dbNode: Machine;
  readonly acknowledged: number[] = [];
  /** The IDs of all arrays so far. Only the last one may be unfinished. */
  readonly arrays: string[] = [];
  readonly #ports = new Map<string, number>();
  #users: Promise<unknown> | undefined;
  readonly #queue: QueueShape | undefined;
  #stopQueue: (() => Promise<unknown>) | undefined;
  #isOpen = true;
  #lastNote = 0;

  constructor(queue?: QueueShape) {
    this.bed = new TestBed({
      reboots: true,
      prepare: installClient,
      agentFlags: (node) => [...routerFlags(node), "--keep-secrets"],
      resources: queue && BESIDE_QUEUE,
    });
    [this.dbNode] = this.bed.nodes;
    this.#queue = queue;
  }

  async open(): Promise<void> {
    const { bed } = this;
    await bed.open();
    await bed.sh("printf 'not so secret' | rimrock secret set db");
    await deploy(bed, {
      id: "/db",
      cmd: DATABASE,
      user: "postgres",
      cpus: 1,
      mem: 512,
      portDefinitions: [{ name: "sql", port: DB_PORT }],
      requirePorts: true,
      container: {
        type: "MESOS",
        volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 500 } }],
      },
      healthChecks: [{ protocol: "TCP", intervalSeconds: 2 }],
      ...PASSWORD,
      ...on(this.dbNode),
    });
    const web = nodeService("/web", APP, {
      instances: 3,
      healthChecks: [{ path: "/health", intervalSeconds: 2 }],
      rimrock: { hosts: [HOST] },
      networks: [{ mode: "container/bridge" }],
      container: {
        type: "MESOS",
        portMappings: [{ name: "http", containerPort: 80, hostPort: WEB_PORT }],
      },
      ...PASSWORD,
    });
    await deploy(bed, web);
    if (this.#queue) this.#stopQueue = await startQueue(bed, this.#queue);
    const job = { name: "report", schedule: "*/10 * * * * *", command: "sleep 8", ...ELSEWHERE };
    await bed.operator.jobs.save({ kind: "job", ...job, ...BATCH, unreachableSeconds: 120 });
    for (const { address } of bed.nodes) {
      for (const port of [WEB_PORT, ROUTER_PORT])
        this.#ports.set(`${address}:${port}`, await bed.control.expose(port, address));
    }
    this.#users = Promise.all([this.#keepSaving(), this.#keepSubmitting()]);
  }

  async stopUsers(): Promise<void> {
    this.#isOpen = false;
    await Promise.all([this.#users, this.#stopQueue?.()]);
    this.#stopQueue = undefined;
  }

  /** Undefined unless the machine's router responds with 200. */
  viaRouter(node: Machine, path: string, timeoutMs = 10_000): Promise<string | undefined> {
    return this.#get(`${node.address}:${ROUTER_PORT}`, path, timeoutMs);
  }

  /** The age in seconds of the web instance at the machine's published port, if it responds. */
  async webUptime(node: Machine): Promise<number | undefined> {
    const text = await this.#get(`${node.address}:${WEB_PORT}`, "/health", 1_000);
    return text === undefined ? undefined : Number(text);
  }

  /** Through the machine's router, a web instance, DNS and the database. */
  async save(node: Machine): Promise<boolean> {
    const id = ++this.#lastNote;
    const isSaved = (await this.viaRouter(node, `/save/${id}`, 3_000)) === "1";
    if (isSaved) this.acknowledged.push(id);
    return isSaved;
  }

  async hasEnded(run: string): Promise<boolean> {
    return /FINISHED|FAILED|KILLED/.test((await this.bed.operator.runs.get(run)).state);
  }

  async #keepSaving(): Promise<void> {
    while (this.#isOpen) await Promise.all([sleep(300), ...this.bed.nodes.map(this.save, this)]);
  }

  async #keepSubmitting(): Promise<void> {
    while (this.#isOpen) {
      const array = { command: "sleep 10", instances: 6, placement: "spread", ...BATCH };
      const { id } = await this.bed.operator.runs.create(array);
      this.arrays.push(id);
      while (this.#isOpen && !(await this.hasEnded(id))) await sleep(1_000);
    }
  }

  #get(address: string, path: string, timeoutMs: number): Promise<string | undefined> {
    const target = { host: "127.0.0.1", port: this.#ports.get(address), path };
    const options = {
      headers: { host: HOST },
      agent: false,
      signal: AbortSignal.timeout(timeoutMs),
    };
    return new Promise((resolve) => {
      get({ ...target, ...options }, async (response) => {
        const chunks = await response.toArray().catch(() => undefined);
        resolve(response.statusCode === 200 ? chunks?.join("") : undefined);
      }).on("error", () => resolve(undefined));
    });
  }
}
