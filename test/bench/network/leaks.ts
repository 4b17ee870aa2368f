/** What 200 launches in bridge mode leave on a machine whose agent is killed again and again. */
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { assert } from "../../../worker/std/assert.ts";
import { finished } from "../../frameworks/reach/balanced.ts";
import type { TestBed } from "../../network/bed.ts";
import { bridged, deploy, on } from "../../network/services.ts";
import type { Machine } from "../../workloads/machine.ts";
import type { Measured } from "../figure.ts";

const LAUNCHES = 200;
/** The agent is killed after up to so many launches, while the next ones are under way. */
const LAUNCHES_PER_KILL = 20;
const CLEANUP_MS = 30_000;
const PATIENCE_MS = 900_000;

/** Each prints one line for each thing, without asking the agent. */
const LISTS = {
  // The IPAM plugin host-local keeps a file for each address that is in use.
  addresses: `find /var/lib/cni /var/lib/rimrock* /run -type f -regex '.*/[0-9]+\\(\\.[0-9]+\\)+'`,
  links: "ls /sys/class/net",
  namespaces: `{ cat /proc/[0-9]*/mountinfo; ls -l /proc/[0-9]*/ns/net /proc/[0-9]*/fd; } |
    grep -o 'net:\\[[0-9]*\\]' | sort -u`,
  "firewall rules and chains": "iptables-save | grep '^[-:]' | sed 's/ \\[.*\\]$//'",
};

type Inventory = ReadonlyMap<string, readonly string[]>;

export async function leaks(bed: TestBed): Promise<readonly Measured[]> {
  const [node] = bed.nodes;
  const { services } = bed.operator;
  const settings = { cpus: 0.1, mem: 32, ...on(node), ...bridged(80) };
  // The first launch creates what all containers share, such as the bridge.
  await deploy(bed, { id: "/first", cmd: "sleep 600", ...settings });
  const withOne = await inventoryOf(node);
  await finished(services, await services.delete("/first"));
  const before = await bed.eventually("the first container's network is gone", async () => {
    const now = await inventoryOf(node);
    // This also shows that each list would notice a leak.
    return [...added(now, withOne).values()].every(({ length }) => length > 0) && now;
  });
  assert(before.get("addresses")?.length === 0, "no address is in use without containers");
  await services.deploy({
    id: "/churn",
    cmd: "echo address $(hostname -I); sleep 0.$(shuf -i 0-9 -n 1)",
    instances: 5,
    backoffSeconds: 0,
    rimrock: { crashLimit: 0, deadlineSeconds: 0, rollBack: false },
    ...settings,
  });
  const facts = await crashRepeatedly(bed, node);
  await finished(services, await services.delete("/churn", { force: true }));
  const deadlineMs = performance.now() + CLEANUP_MS;
  let left: Inventory;
  do left = added(before, await sleep(1_000).then(() => inventoryOf(node)));
  while ([...left.values()].flat().length > 0 && performance.now() < deadlineMs);
  return [...left].map(([kind, lines]) => {
    for (const line of lines) console.error(`leaked: ${line}`);
    const name = `${kind} leaked by ${LAUNCHES} or more launches in bridge mode, with kill -9`;
    return {
      figure: { name, unit: "leaks", budget: { atMost: 0 } },
      samples: [lines.length],
      facts,
    };
  });
}

/** Only launches count whose command ran and had an address other than the machine's. */
async function crashRepeatedly(bed: TestBed, node: Machine): Promise<Record<string, number>> {
  const outputs = "find /var/lib/rimrock-agent -name stdout -type f -exec cat {} + 2>/dev/null";
  const count = `${outputs} | grep '^address [0-9]' | grep -cvF ${node.address} || true`;
  const deadlineMs = performance.now() + PATIENCE_MS;
  let [launches, kills, startUpMs] = [0, 0, 0];
  for (; launches < LAUNCHES; kills++) {
    if (performance.now() > deadlineMs) throw new Error(`${launches} launches\n${bed.logs()}`);
    // Every third kill hits the agent while it starts and recovers.
    if (kills % 3 === 2) await sleep((randomInt(50, 100) / 100) * startUpMs);
    else {
      const startMs = performance.now();
      await bed.untilConnected(node);
      startUpMs = performance.now() - startMs;
      const wanted = randomInt(LAUNCHES_PER_KILL + 1);
      const started = () => bed.agentOf(node).err.filter((it) => it.includes("is TASK_RUNNING"));
      await bed.eventually("tasks start", async () => started().length >= wanted);
      await sleep(randomInt(500));
    }
    await bed.killAgent(node);
    launches = Number(await node.sh(count));
    bed.startAgent(node);
  }
  await bed.untilConnected(node);
  return { launches, kills };
}

async function inventoryOf(node: Machine): Promise<Inventory> {
  const inventory = new Map<string, readonly string[]>();
  for (const [kind, script] of Object.entries(LISTS)) {
    // Processes end while they are listed, and not all of the directories exist.
    const text = await node.sh(`set +e; ${script}; true`);
    inventory.set(kind, text.split("\n").filter(Boolean));
  }
  return inventory;
}

/** A line that is there more often than before, such as a repeated rule, counts too. */
function added(before: Inventory, after: Inventory): Inventory {
  const more = (kind: string, lines: readonly string[]): string[] => {
    const rest = [...lines];
    for (const line of before.get(kind) ?? [])
      if (rest.includes(line)) rest.splice(rest.indexOf(line), 1);
    return rest;
  };
  return new Map([...after].map(([kind, lines]) => [kind, more(kind, lines)]));
}
