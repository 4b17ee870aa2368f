/**
 * Two gangs in two roles on a real cluster, whose machines become free one at a time. Each gang
 * needs three of the four machines, so the gangs deadlock if each keeps two.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RunDefinition } from "../../../worker/protocol/runs/runs.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { assert } from "../../../worker/std/assert.ts";
import { endEverything, startCluster, until } from "../../e2e/harness.ts";
import type { Benchmark, Measured } from "../figure.ts";

const ROUNDS = 20;
const MACHINES = 4;
const MEMBERS = 3;
const ROLES = ["physics", "biology"];
/** Lets the master offer one machine before the next is free. */
const PAUSE_MS = 200;
const DEADLOCK_MS = 30_000;
/** Succeeds only if all members run at the same time. */
const ROLL_CALL =
  'for host in $(cat "$PBS_NODEFILE"); do "$RIMROCK_RSH" -n $host true || exit; done';

export const realGangs: Benchmark = {
  name: "sharing/real-gangs",
  async measure(): Promise<readonly Measured[]> {
    try {
      const args = ["--cpus", "1", "--mem", "1024"];
      const { url } = await startCluster({ agents: MACHINES, args });
      const { runs } = new Operator({ master: url });
      const rounds: (number | undefined)[] = [];
      while (rounds.length < ROUNDS) rounds.push(await playRound(runs, rounds.length));
      const times = rounds.filter((ms) => ms !== undefined);
      return [
        {
          figure: {
            name: `deadlocks of two gangs in two roles, in ${ROUNDS} real rounds`,
            unit: "times",
            budget: { atMost: 0 },
          },
          samples: [ROUNDS - times.length],
        },
        {
          figure: {
            name: "from the last free machine until both gangs have finished",
            unit: "ms",
            budget: undefined,
          },
          samples: times,
        },
      ];
    } finally {
      await endEverything();
    }
  },
};

/** Returns the time after the last machine became free; undefined for a deadlock. */
async function playRound(runs: Operator["runs"], round: number): Promise<number | undefined> {
  const submit = async (run: RunDefinition): Promise<string> => (await runs.create(run)).id;
  const statesOf = (ids: readonly string[]): Promise<readonly string[]> =>
    Promise.all(ids.map(async (id) => (await runs.get(id)).state));
  const blockers: string[] = [];
  while (blockers.length < MACHINES) blockers.push(await submit({ command: "sleep 600", cpus: 1 }));
  await until(async () => (await statesOf(blockers)).every((state) => state === "RUNNING"), {
    what: () => "every machine is busy",
  });
  const gangs: string[] = [];
  for (const role of round % 2 === 0 ? ROLES : ROLES.toReversed()) {
    const gang = { perAgent: 1, launcher: true };
    gangs.push(await submit({ command: ROLL_CALL, role, cpus: 1, instances: MEMBERS, gang }));
  }
  const first = (round >> 1) % MACHINES;
  for (const id of [...blockers.slice(first), ...blockers.slice(0, first)]) {
    await sleep(PAUSE_MS);
    await runs.kill(id);
  }
  const startMs = performance.now();
  while (performance.now() - startMs < DEADLOCK_MS) {
    const states = await statesOf(gangs);
    assert(!states.includes("FAILED"), "a gang that starts succeeds");
    if (states.every((state) => state === "FINISHED")) return performance.now() - startMs;
    await sleep(50);
  }
  for (const id of gangs) await runs.kill(id);
  return undefined;
}
