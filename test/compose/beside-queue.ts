/** A Compose project with PostgreSQL behind Caddy, on a machine that a queue can keep full. */
import { newFolder } from "../e2e/harness.ts";
import { TestBed } from "../network/bed.ts";
import { makeAuthority } from "../support/authority.ts";
import { QUEUE_NAME, startQueue } from "../support/endless-queue.ts";
import { requirement } from "../support/require.ts";
import { setUpLaptop } from "./laptop.ts";

export const NEEDS = (
  ["test-bed", "compose", "django-app", "wireguard", "restic", "openssl"] as const
).map(requirement);

/** Small, so that the busy tasks of all three machines use about one core of the host. */
const RESOURCES = "cpus:0.55;mem:4096;disk:4096";
const QUEUE = { kind: "runs", role: "lab", cpus: 0.1, command: "while :; do :; done" } as const;
/** node1 has Caddy with 0.25 CPUs, the project with 0.2, and one task. The others have five. */
export const QUEUE_TASKS = 11;

const PROJECT = `name: shop
x-rimrock: {constraints: [[hostname, IS, node1]]}
services:
  web:
    build: {context: ., target: db}
    entrypoint: [sh, -c, "mkdir /tmp/cgi-bin; cp /notes /tmp/cgi-bin; exec httpd -f -p 8000 -h /tmp"]
    stop_signal: SIGKILL
    environment: [VERSION]
    secrets: [db_password]
    volumes: ["./notes.sh:/notes:ro"]
    expose: [8000]
    deploy: {update_config: {order: stop-first}}
    x-rimrock: {cpus: 0.1, hosts: [shop.test]}
  db:
    build: {context: ., target: db}
    environment: [VERSION]
    secrets: [db_password]
    volumes: [db_data:/var/lib/postgresql/data, dump:/dump]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60}
    x-rimrock:
      cpus: 0.1
      backup:
        schedule: "0 0 29 2 *"
        repository: $DISK/backups
        secrets: {RESTIC_PASSWORD: key}
        command: pg_dump -h /tmp -f /dump/db.sql
        volumes: [dump]
volumes: {db_data: , dump: }
secrets: {db_password: {file: db/password.txt}}`;

const NOTES = `#!/bin/sh
export PGPASSWORD=$(cat /run/secrets/db_password)
printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "v$VERSION $(psql -h db -Atc 'TABLE notes')"`;

export class Shop {
  readonly bed = new TestBed({
    agentFlags: () => ["--router", "127.0.0.1:8080"],
    resources: RESOURCES,
    reboots: true,
  });
  readonly node = this.bed.nodes[0];
  version = 1;

  async open(): Promise<void> {
    const { bed } = this;
    await bed.open();
    await setUpLaptop(bed);
    const { cert, key } = makeAuthority(newFolder(), "shop.test");
    bed.control.write("/run/shop.pem", cert + key);
    bed.control.write("/srv/shop/compose.yaml", PROJECT);
    bed.control.write("/srv/shop/notes.sh", NOTES, 0o755);
    await bed.sh(`rimrock secret set tls </run/shop.pem; printf secret | rimrock secret set key
      rimrock ingress enable --certificate tls --agent node1 --program caddy --timeout 2m`);
    await this.apply();
    await this.sql("CREATE TABLE notes AS SELECT 'kept'");
    await this.untilServing();
  }

  /** Resolves when the cluster is full, with a function that ends the queue. */
  async fill(): Promise<() => Promise<unknown>> {
    const stop = await startQueue(this.bed, QUEUE);
    await this.untilFull();
    return stop;
  }

  /** Returns the IDs of the queue's tasks. */
  untilFull(): Promise<string[]> {
    return this.bed.eventually("the queue has all the room that is left", async () => {
      const { tasks } = await this.bed.operator.records.search("tasks", { state: ["running"] });
      const ids = tasks.map(({ id }) => id).filter((id) => id.startsWith(QUEUE_NAME));
      return ids.length === QUEUE_TASKS && ids.sort();
    });
  }

  apply(): Promise<string> {
    const variables = `VERSION=${this.version} DISK=${this.bed.diskOf(this.node)}`;
    return this.bed.sh(`${variables} rimrock apply -f /srv/shop --timeout 3m`);
  }

  sql(statement: string): Promise<string> {
    return this.bed.sh(`rimrock exec /shop/db -- psql -h /tmp -c "${statement}"`);
  }

  /** The ms from `change` until these services have new tasks, and the shop serves again. */
  async replace(ids: readonly string[], change: () => Promise<unknown>): Promise<number> {
    const { services } = this.bed.operator;
    const tasksOf = ({ instances }) => instances.flatMap(({ tasks }) => tasks.map(({ id }) => id));
    const before = (await Promise.all(ids.map((id) => services.get(id)))).flatMap(tasksOf);
    const startMs = performance.now();
    await change();
    for (const id of ids) {
      await this.bed.eventually(`${id} is ready with a new task`, async () => {
        const service = await services.get(id);
        const isNew = !tasksOf(service).some((task) => before.includes(task));
        return isNew && service.counts.ready === 1 && !service.deployment;
      });
    }
    await this.untilServing();
    return performance.now() - startMs;
  }

  /** Through Caddy, the router, the web server and the database. */
  async untilServing(): Promise<void> {
    const request = `curl -sk -m 3 --resolve shop.test:443:${this.node.address} https://shop.test/cgi-bin/notes`;
    const expected = `v${this.version} kept`;
    await this.bed.eventually(
      `the shop responds with '${expected}'`,
      async () => (await this.bed.sh(`${request} || true`)) === expected,
    );
  }
}

const [WEB, DB, CADDY] = ["/shop/web", "/shop/db", "/rimrock-ingress"];

/** The machine has its own processes. Children of the program may end by themselves first. */
const crash = (id: string, program: string) => (shop: Shop) =>
  shop.replace([id], () => shop.node.sh(`pids=$(pgrep -x ${program}); kill -9 $pids || true`));

/** In an order in which they can be repeated. None needs more room than the services have. */
export const OPERATIONS: Readonly<Record<string, (shop: Shop) => Promise<number>>> = {
  "a crash of the web server": crash(WEB, "httpd"),
  "a crash of PostgreSQL": crash(DB, "postgres"),
  "a crash of Caddy": crash(CADDY, "caddy"),
  "a restart of Caddy": (shop) =>
    shop.replace([CADDY], () => shop.bed.sh(`rimrock service restart ${CADDY}`)),
  "an update": (shop) => {
    shop.version++;
    return shop.replace([WEB, DB], () => shop.apply());
  },
  "a rollback": (shop) => {
    shop.version--;
    const rollBack = (id: string) => `rimrock service rollback ${id} --timeout 3m`;
    return shop.replace([WEB, DB], () => shop.bed.sh([DB, WEB].map(rollBack).join("\n")));
  },
  "a restore": async (shop) => {
    await shop.bed.sh(`rimrock volume backup ${DB}`);
    await shop.sql("TRUNCATE notes");
    return await shop.replace([DB], () => shop.bed.sh(`rimrock volume restore ${DB} -y`));
  },
  "a reboot": (shop) =>
    shop.replace([WEB, DB, CADDY], () => {
      shop.node.powerOff();
      return shop.bed.powerOn(shop.node);
    }),
};
