/**
 * A runner's calls for 100,000 waiting tasks of 100 sizes, beside a full allocation cycle on 1,000
 * agents. The calls start 1,000 machines, wait for them, and find them on and half used.
 */
import type { Input } from "../../../worker/core/state/input.ts";
import { assert } from "../../../worker/std/assert.ts";
import { BenchCluster, registration } from "../allocator-cluster.ts";
import { repeatedCycles } from "../allocator-turns.ts";
import { type Benchmark, median } from "../figure.ts";

const MACHINES = 1_000;
const FRAMEWORKS = 100;
const ROUNDS = 7;
const FLEET = { name: "cloud", max: MACHINES, resources: "cpus:24;mem:4096", discardOutput: true };

export const fleetPlanning: Benchmark = {
  name: "fleets/planning",
  async measure() {
    const agents = new BenchCluster({ agents: MACHINES, frameworks: FRAMEWORKS, roleEach: true });
    const cycleMs = median(repeatedCycles(agents).map(({ totalMs }) => totalMs));
    // The first round compiles the code, and does not count.
    const rounds = Array.from({ length: 1 + ROUNDS }, round).slice(1);
    return Object.keys(rounds[0]).map((what) => ({
      figure: {
        name: `longest call ${what}, to a full cycle`,
        unit: "times",
        budget: { atMost: 1 },
      },
      samples: rounds.map((it) => it[what] / cycleMs),
      facts: { turn_ms: median(rounds.map((it) => it[what])), cycle_ms: cycleMs },
    }));
  },
};

function round(): Record<string, number> {
  const cluster = new BenchCluster({ agents: 0, frameworks: FRAMEWORKS, roleEach: true });
  const { tables } = cluster.state;
  const names = () => tables.fleetMachine.rows().map(({ name }) => name);
  const sync = (): number => {
    const json = JSON.stringify({ fleets: [{ ...FLEET, listed: names() }] });
    const call = { type: "SYNC_FLEETS", sync_fleets: { json, can_sign: true } } as const;
    cluster.nowMs += 10_000;
    const startMs = performance.now();
    cluster.apply({ type: "OWN_CALL", call }, { defersAllocation: true });
    return performance.now() - startMs;
  };
  sync();
  cluster.wantOffers();
  for (const [at, { id: frameworkId, roles }] of cluster.frameworks().entries()) {
    const resources = { cpus: 1_000 * (1 + (at % 4)), mem: 1_000 * (32 + at) };
    const rest = { position: 0, createdMs: 0, count: 100_000 / FRAMEWORKS, seq: 1e6 + at };
    tables.demand.put({ frameworkId, id: "size", role: roles[0], resources, ...rest });
  }
  const starts = [];
  while (tables.fleetMachine.size < MACHINES && starts.length < 10) starts.push(sync());
  assert(tables.fleetMachine.size === MACHINES, "all machines start");
  const waiting = Math.max(sync(), sync());
  for (const [at, hostname] of names().entries()) {
    const { request } = registration(at, 1);
    const agent_info = { ...request.agent_info, hostname };
    const input: Input = { type: "AGENT_REGISTER", request: { ...request, agent_info } };
    cluster.apply(input, { defersAllocation: true });
  }
  cluster.useHalf();
  const on = Math.max(sync(), sync());
  return {
    "that starts machines": Math.max(...starts),
    "while they boot": waiting,
    "once they are on": on,
  };
}
