import { describe, expect, test } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { KINDS, type Kind, numberOf, startWork, type Work } from "./work.ts";

const FULL_DISK = "Failed to create /var/lib/rimrock/sandbox: ENOSPC";

interface Ending {
  readonly fields?: object;
  readonly failsToStart?: string;
  readonly act?: (work: Work, first: { readonly id: string; readonly agent: string }) => unknown;
}

const ENDINGS = {
  failure: { act: ({ cluster }, { id }) => cluster.task(id).exit(3) },
  "time limit": { fields: { timeLimitSeconds: 10 } },
  reboot: { act: ({ cluster }, { agent }) => cluster.agent(agent).kill("20s") },
  kill: { act: ({ cluster }, { id }) => cluster.cli(`task kill ${id}`) },
  drain: { act: ({ cluster }, { agent }) => cluster.cli(`agent drain ${agent} --deadline 5s`) },
  maintenance: {
    async act({ cluster }, { agent }) {
      await cluster.cli(`maintenance schedule ${agent}`);
      await cluster.cli(`maintenance start ${agent}`);
    },
  },
  preemption: { act: ({ preempt }) => preempt() },
  "dead machine": {
    fields: { unreachableSeconds: 10 },
    act: ({ cluster }, { agent }) => cluster.agent(agent).kill(),
  },
  "removed machine": { act: ({ cluster }, { agent }) => cluster.cli(`agent gone ${agent} --yes`) },
  "full disk": { failsToStart: FULL_DISK },
  "bad image": { failsToStart: "The image 'x' cannot be used: not found" },
} satisfies Record<string, Ending>;

async function isRepeated(kind: Kind, ending: Ending, fields: object): Promise<boolean> {
  const { failsToStart, act } = ending;
  let launches = 0;
  const work = await startWork(kind, { ...ending.fields, ...fields }, (task) => {
    if (task.command === "urgent") return { after: "5s" };
    return numberOf(task) === 1 && ++launches === 1 ? { failsToStart } : {};
  });
  await act?.(work, work.starts()[0]);
  for (let left = 10; left > 0 && launches < 2; left--) await work.cluster.advance("10s");
  await work.cluster.close();
  return launches > 1;
}

async function outcomeOf(kind: Kind, ending: Ending, requeue: boolean): Promise<string> {
  if (await isRepeated(kind, ending, { requeue })) return "free";
  return (await isRepeated(kind, ending, { requeue, retries: 1 })) ? "retry" : "end";
}

describe.each(sample(1, KINDS))("%s", (kind) => {
  test.each([
    ["failure", "retry", "retry"],
    ["time limit", "retry", "retry"],
    ["reboot", kind === "gang" ? "free" : "retry", "retry"],
    ["bad image", "retry", "retry"],
    ["kill", "end", "end"],
    ["preemption", "free", "end"],
    ["drain", "free", "retry"],
    ["maintenance", "free", "retry"],
    ["dead machine", "free", "retry"],
    ["removed machine", kind.startsWith("job") || kind === "gang" ? "free" : "retry", "retry"],
    // The gang's other member has started.
    ["full disk", "free", kind === "gang" ? "retry" : "free"],
  ] as const)("after a %s: %s, and without requeue: %s", async (name, ...expected) => {
    const outcomes = [
      await outcomeOf(kind, ENDINGS[name], true),
      await outcomeOf(kind, ENDINGS[name], false),
    ];
    expect(outcomes).toEqual(expected);
  });

  test("a launch that every machine fails moves on, and is repeated only ten times", async () => {
    const agents: string[] = [];
    const { cluster } = await startWork(kind, {}, (task) => {
      if (numberOf(task) > 1) return {};
      agents.push(task.agent);
      return { failsToStart: FULL_DISK };
    });
    await cluster.advance("100s");
    expect(agents).toHaveLength(11);
    expect(agents[1]).not.toBe(agents[0]);
  });
});
