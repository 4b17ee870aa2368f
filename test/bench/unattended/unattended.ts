/** 100 faults in a random order (RIMROCK_SEED), with nobody there to help. */
import { setTimeout as sleep } from "node:timers/promises";
import { prng } from "../../../worker/std/prng.ts";
import { isFull, queueShape, shapeText } from "../../support/endless-queue.ts";
import { requirement } from "../../support/require.ts";
import type { Benchmark, Figure, Measured } from "../figure.ts";
import { FAULTS, RECOVERIES, type Trial } from "./faults.ts";
import { Site } from "./site.ts";

/** Longer than a dead machine's work may wait. */
const STUCK_MS = 330_000;
const SEED = Number(process.env.RIMROCK_SEED ?? 1);

export const unattended: Benchmark = {
  name: "unattended/faults",
  onlyByName: true,
  async measure({ quick }) {
    const needs = (["test-bed", "cni", "postgres"] as const).map(requirement);
    const unmet = needs.find(({ missing }) => missing);
    if (unmet) throw new Error(unmet.title("unattended"));
    const queue = isFull(false) ? queueShape(SEED, "*", [0.25, 0.5, 1]) : undefined;
    if (queue) console.error(`beside a queue of ${shapeText(queue)}`);
    const site = new Site(queue);
    try {
      await site.open();
      return await runFaults(site, { quick });
    } finally {
      await site.stopUsers().finally(() => site.bed.close());
    }
  },
};

async function runFaults(site: Site, { quick = false }): Promise<Measured[]> {
  const random = prng(SEED);
  const samples = new Map(Object.values(RECOVERIES).map((figure) => [figure, [] as number[]]));
  const requests = { sent: 0, lost: 0 };
  const recover: Trial["recover"] = async (what, holds, fromMs = performance.now()) => {
    await waitFor(site, RECOVERIES[what].name, holds);
    const tookMs = performance.now() - fromMs;
    samples.get(RECOVERIES[what])?.push(tookMs);
    console.error(`    ${what}: ${(tookMs / 1_000).toFixed(1)} s`);
  };
  const left = FAULTS.flatMap((fault) => Array(quick ? 1 : fault[1]).fill(fault));
  await untilHealthy(site);
  for (let count = 1; left.length > 0; count++) {
    const [[name, , inflict]] = left.splice(quick ? 0 : random.below(left.length), 1);
    console.error(`${count}: ${name} (${requests.lost} of ${requests.sent} requests lost so far)`);
    await inflict({ site, random, requests, recover });
    await untilHealthy(site);
  }
  return [
    ...Array.from(samples, ([figure, times]) => ({ figure, samples: times })),
    none("requests with a lookup lost while an agent restarts", "requests", requests),
    ...(await audit(site)),
  ];
}

async function audit(site: Site): Promise<Measured[]> {
  const { runs, jobs } = site.bed.operator;
  await site.stopUsers();
  const { counts } = await jobs.get("report");
  await waitFor(site, "the last array ends", () => site.hasEnded(site.arrays.at(-1)));
  const goesOn = async () => (await jobs.get("report")).counts.succeeded > counts.succeeded;
  await waitFor(site, "the job runs again", goesOn);
  const stored = new Set(JSON.parse(await site.viaRouter(site.dbNode, "/notes")));
  const arrays = await Promise.all(site.arrays.map((id) => runs.get(id)));
  return [
    none("acknowledged rows lost", "rows", {
      sent: site.acknowledged.length,
      lost: site.acknowledged.filter((id) => !stored.has(id)).length,
    }),
    none("arrays that did not finish", "times", {
      sent: arrays.length,
      lost: arrays.filter(({ state }) => state !== "FINISHED").length,
    }),
    none("runs of the job that failed", "times", {
      sent: counts.succeeded + counts.failed,
      lost: counts.failed,
    }),
  ];
}

function none(name: string, unit: Figure["unit"], { sent, lost }: Trial["requests"]): Measured {
  return { figure: { name, unit, budget: { atMost: 0 } }, samples: [lost], facts: { of: sent } };
}

function untilHealthy(site: Site): Promise<void> {
  const { nodes, operator } = site.bed;
  return waitFor(site, "every instance is ready and serves", async () => {
    const { services } = await operator.services.list();
    if (services.some(({ counts }) => counts.ready !== counts.wanted)) return false;
    const serving = nodes.map(async (node) => (await site.webUptime(node)) && site.save(node));
    return (await Promise.all(serving)).every(Boolean);
  });
}

/** Stuck work fails the benchmark. */
async function waitFor({ bed }: Site, what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const startMs = performance.now(); !(await holds()); await sleep(200)) {
    if (performance.now() - startMs < STUCK_MS) continue;
    const status = await bed.sh("exec 2>&1; rimrock status --all || true");
    throw new Error(`stuck: ${what}\n${status}\n${bed.logs()}`);
  }
}
