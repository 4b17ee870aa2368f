/** Dead machines, broken links and overload, as a caller inside the project sees them. */
import { setTimeout as sleep } from "node:timers/promises";
import { prng } from "../../../worker/std/prng.ts";
import { textOf } from "../../e2e/harness.ts";
import { FailoverShop, hasFailed, PATHS } from "../../network/failover-shop.ts";
import { requirement } from "../../support/require.ts";
import type { Machine } from "../../workloads/machine.ts";
import type { Benchmark, Figure, Measured } from "../figure.ts";

const OVERLOAD_MS = 600_000;

function onShop(
  name: string,
  measure: (shop: FailoverShop, options: { quick?: boolean }) => Promise<Measured[]>,
): Benchmark {
  return {
    name: `unattended/${name}`,
    onlyByName: true,
    async measure(options) {
      const needs = requirement("wireguard");
      if (needs.missing) throw new Error(needs.title("unattended"));
      const shop = new FailoverShop();
      try {
        await shop.open();
        await shop.untilServed(Date.now());
        return await measure(shop, options);
      } finally {
        await shop.bed.close();
      }
    },
  };
}

class Samples {
  readonly #figures = new Map<string, { figure: Figure; samples: number[] }>();

  add(name: string, unit: Figure["unit"], atMost: number, value: number): void {
    const { figure, samples } = this.#figures.get(name) ?? {
      figure: { name, unit, budget: { atMost } },
      samples: [],
    };
    this.#figures.set(name, { figure, samples: [...samples, value] });
    console.error(`    ${name}: ${value}`);
  }

  get measured(): Measured[] {
    return [...this.#figures.values()];
  }
}

type Fault = (shop: FailoverShop, victim: Machine, samples: Samples) => Promise<void>;

const FAULTS: readonly (readonly [string, number, Fault])[] = [
  ["power cut", 14, cutPower],
  ["power cut without the control plane", 6, cutPowerOffline],
  ["partition in one direction", 4, partition],
];

export const powerCuts = onShop("power-cuts", async (shop, { quick }) => {
  const random = prng(Number(process.env.RIMROCK_SEED ?? 1));
  const samples = new Samples();
  const left = FAULTS.flatMap((fault) => Array(quick ? 1 : fault[1]).fill(fault));
  for (let count = 1; left.length > 0; count++) {
    const [[name, , inflict]] = left.splice(random.below(left.length), 1);
    console.error(`${count}: ${name}`);
    const instances = await shop.instances();
    const hosts = shop.bed.nodes.slice(1).filter((it) => instances.includes(`${it.name} running`));
    await inflict(shop, hosts[random.below(hosts.length)], samples);
    await untilWhole(shop);
  }
  return samples.measured;
});

async function cutPower(shop: FailoverShop, victim: Machine, samples: Samples): Promise<void> {
  const before = await shop.instances();
  const [spare] = shop.bed.nodes.filter(({ name }) => !before.includes(`${name} running`));
  const cutMs = Date.now();
  victim.powerOff();
  const { endMs } = await shop.bed.eventually("the replacement responds", async () =>
    (await shop.callsSince(cutMs)).find(({ result }) => result === spare.name),
  );
  samples.add("a power cut: until the replacement responds", "ms", 25_000, endMs - cutMs);
  await measureCalls(shop, "a power cut", cutMs, samples);
  await shop.bed.powerOn(victim);
  await shop.bed.untilConnected(victim);
}

async function cutPowerOffline(shop: FailoverShop, victim: Machine, samples: Samples) {
  const tasks = await shop.taskIds();
  await shop.bed.setUplink("down");
  const cutMs = Date.now();
  victim.powerOff();
  await sleep(12_000);
  await measureCalls(shop, "a power cut without the control plane", cutMs, samples);
  await shop.bed.powerOn(victim);
  await shop.bed.eventually("it serves again", async () =>
    (await shop.callsSince(cutMs + 12_000)).some(({ result }) => result === victim.name),
  );
  await shop.bed.setUplink("up");
  await shop.bed.untilConnected(victim);
  // The control plane has yet to hear of the reboot.
  await sleep(10_000);
  await untilWhole(shop);
  const replaced = (await shop.taskIds()).filter((id) => !tasks.includes(id));
  samples.add("a power cut without the control plane: replaced later", "times", 0, replaced.length);
}

async function partition(shop: FailoverShop, victim: Machine, samples: Samples): Promise<void> {
  const [caller] = shop.bed.nodes;
  const tasks = await shop.taskIds();
  const cutMs = Date.now();
  const unblock = await (cutMs % 2 ? shop.block(victim, caller) : shop.block(caller, victim));
  await sleep(25_000);
  await measureCalls(shop, "a partition", cutMs, samples);
  const replaced = (await shop.taskIds()).filter((id) => !tasks.includes(id));
  samples.add("a partition: instances replaced", "times", 0, replaced.length);
  await unblock();
}

/** A new connection fails unless it gets its response within 1 s. */
async function measureCalls(shop: FailoverShop, fault: string, cutMs: number, samples: Samples) {
  await shop.untilServed(cutMs);
  const calls = await shop.callsSince(cutMs);
  for (const path of PATHS) {
    const failed = calls.filter((it) => it.path === path && it.kind === "probing" && hasFailed(it));
    const lastMs = Math.max(cutMs, ...failed.map(({ startMs }) => startMs));
    samples.add(`${fault}: new connections fail (${path})`, "ms", 5_000, lastMs - cutMs);
  }
}

/** Each agent has seen the others return, and two instances respond. */
async function untilWhole(shop: FailoverShop): Promise<void> {
  await shop.bed.eventually("two instances respond", async () => {
    const instances = await shop.instances();
    const recent = (await shop.callsSince(Date.now() - 2_000)).filter(
      ({ path }) => path === PATHS[0],
    );
    const responds = (it: string) => recent.some(({ result }) => it === `${result} running`);
    return instances.length === 2 && instances.every(responds);
  });
  shop.calls = [];
  await shop.untilServed(Date.now());
}

export const overload = onShop("overload", async (shop, { quick }) => {
  const { bed } = shop;
  const tasks = await shop.taskIds();
  const startMs = Date.now();
  const loss = "-m statistic --mode random --probability 0.05 -j DROP";
  for (const node of bed.nodes) {
    await node.sh(`iptables -t mangle -A PREROUTING -i eth0 ${loss}
      iptables -t mangle -A POSTROUTING -o eth0 ${loss}`);
    for (const _ of [1, 2]) node.start(["sh", "-c", "while :; do :; done"], {});
  }
  const seen = new Set(tasks);
  while (Date.now() - startMs < (quick ? OVERLOAD_MS / 10 : OVERLOAD_MS)) {
    await sleep(2_000);
    for (const id of await shop.taskIds()) seen.add(id);
  }
  const logs = bed.nodes.map((node) => textOf(bed.agentOf(node))).join();
  const name = "saturated CPUs and 5 % packet loss: instances replaced";
  return [
    {
      figure: { name, unit: "times", budget: { atMost: 0 } },
      samples: [seen.size - tasks.length],
      facts: { "links avoided": logs.match(/does not respond/g)?.length ?? 0 },
    },
  ];
});
