/**
 * The turns of a master that plans 1,000 claims on 10,000 busy agents, beside those of a full
 * allocation cycle on the same agents. The machine is shared, so the 99th of 100 turns counts.
 */
import type { Input } from "../../../worker/core/state/input.ts";
import type { FrameworkRow } from "../../../worker/core/state/rows.ts";
import { keyOf } from "../../../worker/core/state/tables.ts";
import type * as sharing from "../../../worker/protocol/rimrock/sharing.ts";
import { assert } from "../../../worker/std/assert.ts";
import { BenchCluster } from "../allocator-cluster.ts";
import { repeatedCycles } from "../allocator-turns.ts";
import type { Benchmark, Measured } from "../figure.ts";

const SHAPE = { agents: 10_000, frameworks: 1_000, roleEach: true, halfUsed: true } as const;
const WITHDRAWN = 20;

export const planning: Benchmark = {
  name: "sharing/planning",
  measure: async () => planningFigures(),
};

export function planningFigures(): readonly Measured[] {
  const cluster = new BenchCluster(SHAPE);
  const cycleMs = summaryOf(repeatedCycles(cluster).flatMap(({ turnsMs }) => turnsMs));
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
  ];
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

function request({ id, connection }: FrameworkRow, claims: readonly sharing.Claim[]): Input {
  assert(connection.state === "CONNECTED", "the framework is subscribed");
  return {
    type: "SCHEDULER_CALL",
    streamId: connection.streamId,
    call: { type: "REQUEST", framework_id: { value: id }, request: { rimrock: { claims } } },
  };
}

function summaryOf(turnsMs: readonly number[]): Record<"median" | "p99" | "longest", number> {
  const sorted = turnsMs.toSorted((a, b) => a - b);
  const at = (part: number): number => sorted[Math.floor((sorted.length - 1) * part)] ?? 0;
  return { median: at(0.5), p99: at(0.99), longest: at(1) };
}
