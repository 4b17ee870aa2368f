/** On a full cluster, every team gets the share that progressive filling gives it. */
import { expect, test } from "vitest";
import { seeds } from "../../support/search.ts";
import { EXAMPLES } from "./examples.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { scenarioText } from "./report.ts";
import { generate, type Scenario } from "./scenario.ts";
import { storyText } from "./stories/command.ts";
import { STORIES } from "./stories/examples.ts";
import { generateStory } from "./stories/generate.ts";
import { judgeStory } from "./stories/judge.ts";
import { playStory } from "./stories/play.ts";
import type { Story } from "./stories/story.ts";

async function expectFair(scenario: Scenario): Promise<void> {
  const { verdicts } = judge(scenario, await play(scenario));
  const unfair = verdicts.filter(({ isFair }) => !isFair).map(({ team }) => team.role);
  expect(unfair, scenarioText(scenario, verdicts)).toEqual([]);
}

test.each(Object.keys(EXAMPLES))("the example %s is shared fairly", (name) =>
  expectFair(EXAMPLES[name]),
);

test.each(seeds(2))("the cluster of seed %i is shared fairly", (seed) =>
  expectFair(generate(seed)),
);

test.each([
  ["offers", "offers"],
  ["array", "offers"],
  ["array", "job"],
] as const)("%s and %s share spare CPUs that come and go by their weights", async (a, b) => {
  const [seed] = seeds(1);
  const size = { cpus: 1, mem: 512, seconds: 20 };
  const scenario = {
    agents: Array(3).fill({ cpus: 8, mem: 32_768 }),
    spareParts: [0, 0.5, 1, 1],
    weights: { a: 3 },
    teams: [
      { ...size, role: "a", kind: a, startSeconds: 15 },
      { ...size, role: "b", kind: b },
    ],
    restarts: 1,
    seed,
  };
  const used = await play(scenario);
  // The teams share what there was on average.
  const cpus = used[0] + used[1];
  const { verdicts } = judge({ ...scenario, agents: [{ cpus, mem: 3 * 32_768 }] }, used);
  expect(
    verdicts.filter(({ isFair }) => !isFair),
    scenarioText(scenario, verdicts),
  ).toEqual([]);
  expect(cpus).toBeGreaterThan(4);
  expect(cpus).toBeLessThanOrEqual(24);
});

async function expectToPass(story: Story): Promise<void> {
  expect(judgeStory(story, await playStory(story)).failures, storyText(story)).toEqual([]);
}

test.each(Object.keys(STORIES))("the story %s keeps the rules of sharing", (name) =>
  expectToPass(STORIES[name]),
);

// Ten consecutive seeds have every theme.
test.each(seeds(10))("the story of seed %i keeps the rules of sharing", (seed) =>
  expectToPass(generateStory(seed)),
);
