/** The simulator's agent alone, under a heavier load and more faults than in a cluster. */
import { expect, test } from "vitest";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { type FaultRates, faultKinds, optionsOf } from "../../simulator/options.ts";
import { traceText, World } from "../../simulator/world.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { framework } from "./bench.ts";
import { ScriptedMaster } from "./scripted-master.ts";

const BUSY_SECONDS = 200;
/** Longer than the longest pause between two retries of an update. */
const QUIET_WITHIN_MS = 1_000_000;

interface Script {
  readonly capability: mesos.FrameworkInfoCapabilityType;
  readonly faults: Partial<FaultRates>;
  /** Called once a second, with a roll from 0 to 299. */
  readonly act: (master: ScriptedMaster, roll: number) => void;
}

/** Runs the script and waits for the agent to become idle. */
async function run(seed: number, script: Script): Promise<ScriptedMaster> {
  const calm = optionsOf(seed, { long: false }, faultKinds);
  const faults = { ...calm.faults, agentCrashed: 0.08, slow: 0.2, ...script.faults };
  const world = new World({ ...calm, faults }, { checked: true });
  const { clock } = world;
  const master = new ScriptedMaster(world, framework("f1", script.capability));
  try {
    for (let second = 0; second < BUSY_SECONDS; second++) {
      script.act(master, world.dice("act").below(300));
      master.agent.tick();
      await clock.runUntil(clock.nowMs + 1_000);
    }
    world.faultsOn = false;
    const endMs = clock.nowMs + QUIET_WITHIN_MS;
    while (master.agent.unfinished() && clock.nowMs < endMs)
      await clock.runUntil(clock.nowMs + 5_000);
    expect(master.agent.unfinished()).toBeUndefined();
    expect(world.truth.finalProblems(() => false)).toEqual([]);
    return master;
  } catch (cause) {
    throw new Error([`seed ${seed}`, ...world.lastLines(40).map(traceText)].join("\n"), { cause });
  }
}

function lastStates({ runs }: ScriptedMaster): readonly (string | undefined)[] {
  return [...runs.values()].map(({ states }) => states.at(-1));
}

test("despite crashes and losses, every run ends once, is reported in order, and leaves nothing", async () => {
  const all = seeds(30);
  let crashes = 0;
  let killed = 0;
  for (const seed of all) {
    const master = await run(seed, {
      capability: "TASK_KILLING_STATE",
      faults: { requestLost: 0.1, answerLost: 0.2, launchFailed: 0.15 },
      act(master, roll) {
        if (roll < 25) master.launchTask();
        else if (roll < 50) master.launchOn("DEFAULT");
        else if (roll < 75) master.kill();
        else if (roll < 100) master.operate();
        else if (roll === 100) master.drain();
      },
    });
    crashes += master.agent.crashes;
    for (const state of lastStates(master)) {
      expect(state, `seed ${seed}`).toMatch(/^TASK_(FINISHED|FAILED|KILLED|LOST)$/);
      if (state === "TASK_KILLED") killed++;
    }
  }
  if (!demandsCoverage) return;
  // The faults are frequent enough to mean something.
  expect(crashes).toBeGreaterThan(all.length);
  expect(killed).toBeGreaterThan(all.length);
});

test("despite crashes and broken streams, acknowledged updates of custom executors are reported", async () => {
  const ends: (string | undefined)[] = [];
  let crashes = 0;
  // The fixed seeds reach every kind of end below, which a few new seeds may miss by chance.
  const fixed = Array.from({ length: 20 }, (_, index) => index + 1);
  for (const seed of new Set([...fixed, ...seeds(20)])) {
    const master = await run(seed, {
      capability: "PARTITION_AWARE",
      faults: { requestLost: 0.03, answerLost: 0.03, executorDied: 0.02, executorCutOff: 0.1 },
      act(master, roll) {
        if (roll < 40) master.launchOn("CUSTOM");
        else if (roll < 80) master.kill();
      },
    });
    for (const { info, acknowledged } of master.agent.machine.programs.flatMap(
      ({ tasks }) => tasks,
    )) {
      const reported = master.runs.get(info.task_id.value)?.states.slice(0, acknowledged.length);
      expect(reported, `seed ${seed}, ${info.name}`).toEqual(acknowledged);
    }
    crashes += master.agent.crashes;
    ends.push(...lastStates(master));
  }
  if (!demandsCoverage) return;
  expect(crashes).toBeGreaterThan(10);
  for (const end of ["FINISHED", "DROPPED", "FAILED", "KILLED", "GONE"]) {
    expect(ends.filter((state) => state === `TASK_${end}`).length, end).toBeGreaterThan(10);
  }
});
