/**
 * The turns of a master that plans 1,000 claims on 10,000 busy agents, beside those of a full
 * allocation cycle on the same agents. The machine is shared, so the 99th of 100 turns counts.
 * The largest claims have only a few long turns, so their longest counts, in the best of 3 rounds.
 */
import { nextDueMs } from "../../../worker/core/master.ts";
import type { Input } from "../../../worker/core/state/input.ts";
import type { FrameworkRow } from "../../../worker/core/state/rows.ts";
import { newSeq } from "../../../worker/core/state/state.ts";
import { keyOf } from "../../../worker/core/state/tables.ts";
import type * as sharing from "../../../worker/protocol/rimrock/sharing.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { BenchCluster } from "../allocator-cluster.ts";
import { repeatedCycles } from "../allocator-turns.ts";
import type { Benchmark, Measured } from "../figure.ts";

const SHAPE = { agents: 10_000, frameworks: 1_000, roleEach: true, halfUsed: true } as const;
const WITHDRAWN = 20;
const ROUNDS = 3;

export const planning: Benchmark = {
  name: "sharing/planning",
  measure: async () => planningFigures(),
};

export function planningFigures(): readonly Measured[] {
  const cluster = new BenchCluster(SHAPE);
  const cycles = repeatedCycles(cluster).map(({ turnsMs }) => turnsMs);
  const cycleMs = summaryOf(cycles.flat());
  // The first round compiles the code, and does not count.
  planningTurns(cluster);
  const turnsMs = planningTurns(cluster);
  const planMs = summaryOf(turnsMs);
  const { agents, frameworks } = SHAPE;
  return [
    {
      figure: {
        name: `longest of 100 turns with ${frameworks} claims on ${agents} agents, to a full cycle's`,
        unit: "times",
        budget: { atMost: 1 },
      },
      samples: [planMs.p99 / cycleMs.p99],
      workload: { name: "sharing/planning", agents, frameworks },
      facts: {
        turns: turnsMs.length,
        median_turn_ms: planMs.median,
        p99_turn_ms: planMs.p99,
        longest_turn_ms: planMs.longest,
        cycle_median_turn_ms: cycleMs.median,
        cycle_p99_turn_ms: cycleMs.p99,
        cycle_longest_turn_ms: cycleMs.longest,
      },
    },
    ...largeFigures(cluster, longestOf(cycles)),
  ];
}

function largeFigures(cluster: BenchCluster, cycleMs: number): readonly Measured[] {
  const { agents, frameworks } = SHAPE;
  const measured = (id: string, what: string, round: () => readonly number[]): Measured => {
    // The first round compiles the code, and does not count.
    const rounds = Array.from({ length: 1 + ROUNDS }, round).slice(1);
    return {
      figure: {
        name: `longest turn ${what}, to a full cycle's`,
        unit: "times",
        budget: { atMost: 1 },
      },
      samples: [longestOf(rounds) / cycleMs],
      workload: { name: `sharing/planning:${id}`, agents, frameworks },
      facts: {
        turns: rounds[0]?.length ?? 0,
        longest_turn_ms: longestOf(rounds),
        cycle_longest_turn_ms: cycleMs,
      },
    };
  };
  const figures = [
    measured("gang", "for a gang of 590", () => deliveryTurns(cluster, 590, { together: true })),
    measured("claim", "for a claim of 1000", () => deliveryTurns(cluster, 1_000, {})),
  ];
  const { role } = cluster.state.tables;
  cluster.endOffers();
  cluster.useHalf();
  const seqOf = (name: string) => role.get(name)?.seq ?? newSeq(cluster.state);
  role.put({ seq: seqOf("role-0"), name: "role-0", noticeMs: 3_600_000 });
  role.put({ seq: seqOf("role-1"), name: "role-1", priority: 1 });
  turnsAfter(cluster, request(frameworkAt(cluster, 0), [], { wants_notice: true }));
  const what = `for a claim that preempts on 1000 of ${agents} full agents`;
  return [...figures, measured("preempt", what, () => preemptionTurns(cluster, 1_000))];
}

/** The claim takes the free half of so many agents, which is offered to other frameworks. */
function deliveryTurns(
  cluster: BenchCluster,
  count: number,
  terms: Pick<sharing.Claim, "together">,
): readonly number[] {
  const framework = frameworkAt(cluster, 1);
  const claim = { id: "large", role: "role-1", count, resources: { cpus: 12, mem: 1_024 } };
  const turnsMs = [...turnsAfter(cluster, request(framework, [{ ...claim, ...terms }]))];
  const { offer } = cluster.state.tables;
  // The frameworks with smaller shares are asked first, and none of them answers.
  while (offer.rows().some(({ contest }) => contest)) {
    cluster.nowMs += 5_000;
    turnsMs.push(...turnsAfter(cluster, { type: "TIMER_DUE" }));
  }
  const delivered = offer.rows().filter(({ delivery }) => delivery);
  assert(delivered.length === count, "every instance is offered");
  cluster.apply(request(framework, []));
  for (const { id } of delivered) offer.delete(id);
  cluster.cycle();
  return turnsMs;
}

/** Each agent has two tasks, which both have to go. Reviews and the withdrawal count too. */
function preemptionTurns(cluster: BenchCluster, count: number): readonly number[] {
  const framework = frameworkAt(cluster, 1);
  const claim = { id: "large", role: "role-1", count, resources: { cpus: 24, mem: 1_024 } };
  const turnsMs = [...turnsAfter(cluster, request(framework, [claim]))];
  for (let second = 0; second < 3; second++) {
    cluster.nowMs += 1_000;
    turnsMs.push(...turnsAfter(cluster, { type: "TIMER_DUE" }));
  }
  assert(cluster.state.index.victimKeys.size === 2 * count, "the needed tasks have a notice");
  return [...turnsMs, ...turnsAfter(cluster, request(framework, []))];
}

function turnsAfter(cluster: BenchCluster, first: Input): readonly number[] {
  const turnsMs: number[] = [];
  do {
    const startMs = performance.now();
    cluster.apply(turnsMs.length === 0 ? first : { type: "TIMER_DUE" });
    turnsMs.push(performance.now() - startMs);
  } while ((nextDueMs(cluster.state) ?? Number.POSITIVE_INFINITY) <= cluster.nowMs);
  return turnsMs;
}

function frameworkAt(cluster: BenchCluster, at: number): FrameworkRow {
  return defined(cluster.frameworks()[at], "the framework exists");
}

/** The longest turn of the best round. */
function longestOf(rounds: readonly (readonly number[])[]): number {
  return Math.min(...rounds.map((turnsMs) => Math.max(...turnsMs)));
}

/** Every framework claims whole agents, of which none is free. Then the first ones withdraw. */
function planningTurns(cluster: BenchCluster): readonly number[] {
  const { state } = cluster;
  const turnsMs: number[] = [];
  const settle = (first: Input): void => {
    let input = first;
    do {
      const startMs = performance.now();
      cluster.apply(input);
      turnsMs.push(performance.now() - startMs);
      input = { type: "TIMER_DUE" };
    } while (state.claims.hasWork || state.allocation.hasWork());
  };
  const frameworks = cluster.frameworks();
  for (const [at, framework] of frameworks.entries()) {
    const [role = ""] = framework.roles;
    // Every hundredth fits no agent.
    const resources = { cpus: at % 100 === 7 ? 48 : 24, mem: 1_024 };
    const gang = { id: "gang", role, count: 4 << (at % 7), resources, together: true };
    settle(request(framework, [gang]));
  }
  const holding = state.tables.claim
    .rows()
    .filter((it) => state.claims.starts.has(keyOf.claim(it)));
  assert(holding.length === 16, "the first 16 claims hold");
  for (const framework of frameworks.slice(0, WITHDRAWN)) settle(request(framework, []));
  for (const framework of frameworks.toReversed()) cluster.apply(request(framework, []));
  cluster.cycle();
  return turnsMs;
}

function request(
  { id, connection }: FrameworkRow,
  claims: readonly sharing.Claim[],
  settings: Pick<sharing.Requests, "wants_notice"> = {},
): Input {
  assert(connection.state === "CONNECTED", "the framework is subscribed");
  return {
    type: "SCHEDULER_CALL",
    streamId: connection.streamId,
    call: {
      type: "REQUEST",
      framework_id: { value: id },
      request: { rimrock: { claims, ...settings } },
    },
  };
}

function summaryOf(turnsMs: readonly number[]): Record<"median" | "p99" | "longest", number> {
  const sorted = turnsMs.toSorted((a, b) => a - b);
  const at = (part: number): number => sorted[Math.floor((sorted.length - 1) * part)] ?? 0;
  return { median: at(0.5), p99: at(0.99), longest: at(1) };
}
