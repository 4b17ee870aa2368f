/** The master forgets an unreachable agent after two weeks, but the agent may still return. */
import { expect, test } from "vitest";
import { AGENTS, type Kind, startWork } from "./work.ts";

const CASES: readonly (readonly [Kind, object, before: string, after?: string])[] = [
  ["run", {}, "runs kill work"],
  ["run", {}, ""],
  ["job", {}, "job kill work", "job delete work -y"],
  ["job", {}, "job delete work -y"],
  ["job", { unreachableSeconds: 120 }, "", "job delete work -y"],
];

test.each(CASES)(
  "the task of an ended %s with %j is killed on its return, after '%s' and '%s'",
  async (kind, fields, before, after) => {
    const { cluster, starts } = await startWork(kind, fields);
    const agent = cluster.agent(starts()[0].agent);
    // A process that is down makes no attempts to connect, so the weeks pass quickly.
    for (const name of AGENTS) cluster.agent(name).crash("20d");
    await cluster.advance("10min");
    if (before) await cluster.cli(before);
    await cluster.advance("15d");
    if (after) await cluster.cli(after);
    cluster.master.restart();
    await cluster.advance("1h");
    agent.restart();
    await cluster.advance("2min");
    expect(starts()[0].state).toBe("killed");
  },
);
