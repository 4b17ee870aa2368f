import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import type { Machine } from "../machine.ts";
import { commandsOf } from "../readme.ts";
import type { Site } from "../site.ts";
import type { Workload } from "../workload.ts";

const NAME = "postgresql-failover";
const SHARED = "/mnt/backups";
/** The clients' logs outlast their machines there. */
const LOGS = `${SHARED}/clients`;
/** A client may log a response some time after the old primary has sent it. */
const IN_FLIGHT_MS = 2_000;
const WRITERS = ["writer0", "writer1"];
const WAITERS = ["waiter0", "waiter1", "waiter2"];
const PSQL = `rimrock run --network rimrock-private:/shop --secret PGPASSWORD=postgres-shop -- \\
  psql -h db -U shop -At -c`;

export const postgresqlFailover: Workload = {
  name: NAME,
  machines: 3,
  resources: "cpus:4;mem:4096;disk:40000",
  sharedDirectory: SHARED,
  reboots: true,
  async prove(site) {
    await site.follow("Deploy");
    await startClients(site);
    await expectClosedPorts(site);

    const first = await failOver(site, "a power cut", (it) => it.powerOff());
    await site.powerOn(first);
    await expectAllRows(site);

    const second = await failOver(site, "a partition", (it) => it.setLink("down"));
    second.setLink("up");
    await expectAllRows(site);

    const updatedMs = Date.now();
    await site.follow("Update");
    await expectAllRows(site);
    site.say(`the longest pause of a writer in the update: ${longestPause(site, updatedMs)}`);

    const third = await failOver(site, "a power cut without the control plane", (it) => {
      site.setUplink("down");
      it.powerOff();
    });
    site.setUplink("up");
    await site.addMachine();
    await site.sh(`MACHINE=${third.name}\n${commandsOf(NAME, "Replace a machine")}`);
    site.say(`removed ${third.name}`);
    await expectAllRows(site);

    await site.sh("rimrock service delete /shop/clients --yes --wait");
    await site.follow("Back up");
    await site.sh(`${PSQL} 'DELETE FROM written'`);
    await site.follow("Restore");
    await expectAllRows(site);
  },
};

/** One on each machine, so that one is beside the primary when that is cut off. */
async function startClients(site: Site): Promise<void> {
  const service = {
    id: "/shop/clients",
    cmd: `exec /usr/bin/python3 postgresql-clients.py ${LOGS}/$HOST`,
    files: [join(ROOT, "test/workloads/programs/postgresql-clients.py")],
    cpus: 0.1,
    networks: [{ name: "rimrock-private" }],
    env: { PGUSER: "shop", PGPASSWORD: { secret: "postgres-shop" } },
    instances: 3,
    constraints: [["hostname", "UNIQUE"]],
    rimrock: { set: {} },
  };
  site.client.write("/tmp/clients.json", JSON.stringify(service));
  await site.sh(`${PSQL} 'CREATE TABLE written (id text PRIMARY KEY)'
    mkdir ${LOGS}; rimrock apply -f /tmp/clients.json --wait`);
  await untilAllHaveLogged(site, site.machines, [...WRITERS, ...WAITERS], 0);
}

/** Neither a machine nor another project reaches a member, although the project itself does. */
async function expectClosedPorts(site: Site): Promise<void> {
  const ports = { etcd: [2379, 2380], postgres: [5432, 8008], db: [5432] };
  const targets: string[] = [];
  for (const [name, numbers] of Object.entries(ports)) {
    const ip = await site.sh(`rimrock exec /shop/${name} -- printenv MESOS_CONTAINER_IP`);
    targets.push(...numbers.map((port) => `${ip.trim()}/${port}`));
  }
  const probe = `for it in ${targets.join(" ")}; do
    (timeout 5 bash -c ": </dev/tcp/$it" 2>/dev/null && echo $it) & done; wait`;
  const openTo = async (network: string) =>
    linesOf(await site.sh(`rimrock run --network ${network} -- sh -c '${probe}'`)).sort();
  assert.deepEqual(await openTo("rimrock-private:/shop"), [...targets].sort());
  assert.deepEqual(await openTo("rimrock-private"), []);
  for (const open of await Promise.all(site.machines.map((it) => it.sh(probe))))
    assert.equal(open, "");
  site.say("only the project reaches etcd, Patroni, PostgreSQL and HAProxy");
}

/** Does `harm` to the primary's machine, which it returns, and then only watches the clients. */
async function failOver(
  site: Site,
  what: string,
  harm: (machine: Machine) => void,
): Promise<Machine> {
  const primary = await untilReplicating(site);
  const members = await site.endpointsOf("/shop/postgres", 3);
  const machine = site.machine(members.find(({ member }) => member === primary)?.hostname ?? "");
  const proxies = await site.hostsOf("/shop/db", 2);
  const others = site.machines.filter((it) => it.isOn && it !== machine);
  harm(machine);
  const harmedMs = Date.now();
  const [writes, waits] = [
    await untilAllHaveLogged(site, others, WRITERS, harmedMs),
    await untilAllHaveLogged(site, others, WAITERS, harmedMs),
  ];
  const also = proxies.includes(machine.name) ? " and an HAProxy" : "";
  site.say(
    `${what} took the primary${also}: all writers write again after ${secondsText(writes)}, ` +
      `and all waiting clients have reconnected after ${secondsText(waits)}`,
  );
  return machine;
}

/** Returns the primary's number once both standbys follow it, and one of them may take over. */
function untilReplicating(site: Site): Promise<number> {
  return site.eventually("two standbys follow the primary", async () => {
    const rows = linesOf(await site.follow("Show the members"))
      .filter((line) => /^\| postgres\d/.test(line))
      .map((line) => line.split("|").map((cell) => cell.trim()))
      .map(([, name = "", , role, state, timeline]) => ({ name, role, state, timeline }));
    const leader = rows.find(({ role }) => role === "Leader");
    const following = rows.filter(
      (it) => it.state === "running" && it.timeline === leader?.timeline,
    );
    assert.deepEqual(following.map(({ role }) => role).sort(), [
      "Leader",
      "Replica",
      "Sync Standby",
    ]);
    return Number(leader?.name.at(-1));
  });
}

/** If two primaries had acknowledged writes, the rows of one of them would be missing. */
async function expectAllRows(site: Site): Promise<void> {
  await site.endpointsOf("/shop/etcd", 3);
  await untilReplicating(site);
  const acknowledged = site.machines
    .flatMap((machine) => logOf(site, machine))
    .flatMap(({ event }) => (event === "connected" ? [] : event));
  const read = () => site.sh(`${PSQL} 'SELECT id FROM written'`);
  const stored = new Set(linesOf(await site.eventually("db responds", read)));
  assert.deepEqual(
    acknowledged.filter((row) => !stored.has(row)),
    [],
  );
  site.say(`3 members replicate, with all ${acknowledged.length} acknowledged rows`);
}

/** Returns how long the slowest of the clients took to log something after `sinceMs`. */
function untilAllHaveLogged(
  site: Site,
  machines: readonly Machine[],
  clients: readonly string[],
  sinceMs: number,
): Promise<number> {
  return site.eventually(`${clients.join(", ")} reach the primary`, async () => {
    const times = machines.flatMap((machine) => {
      const log = logOf(site, machine).filter(({ atMs }) => atMs > sinceMs + IN_FLIGHT_MS);
      return clients.map((name) => {
        const first = log.find(({ client }) => client === name);
        assert.ok(first, `${name} on ${machine.name} has logged nothing`);
        return first.atMs;
      });
    });
    return Math.max(...times) - sinceMs;
  });
}

function longestPause(site: Site, sinceMs: number): string {
  const pauses = site.machines.flatMap((machine) =>
    logOf(site, machine)
      .filter(({ client, atMs }) => client === WRITERS[0] && atMs > sinceMs)
      .map(({ atMs }, at, all) => atMs - (all[at - 1]?.atMs ?? atMs)),
  );
  return secondsText(Math.max(...pauses));
}

function logOf(site: Site, { name }: Machine) {
  const text = readFileSync(site.client.pathOf(`${LOGS}/${name}`), {
    encoding: "utf8",
    flag: "a+",
  });
  return linesOf(text)
    .map((line) => line.split(" "))
    .map(([client, event = "", atMs]) => ({ client, event, atMs: Number(atMs) }));
}

function linesOf(text: string): string[] {
  return text.split("\n").filter(Boolean);
}

function secondsText(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}
