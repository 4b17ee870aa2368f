/** On a full cluster, every team gets the share that progressive filling gives it. */
import { expect, test } from "vitest";
import { expectStillOpen, openSeeds, seeds } from "../../support/search.ts";
import { EXAMPLES } from "./examples.ts";
import { judge } from "./judge.ts";
import { outcomeOf } from "./outcome.ts";
import { play } from "./play.ts";
import { scenarioText } from "./report.ts";
import { generate, type Scenario } from "./scenario.ts";
import { storyText } from "./stories/command.ts";
import { STORIES } from "./stories/examples.ts";
import { generateStory } from "./stories/generate.ts";
import { judgeStory } from "./stories/judge.ts";
import { playStory } from "./stories/play.ts";
import type { Story } from "./stories/story.ts";

async function expectFair(given: Scenario): Promise<void> {
  const { scenario, verdicts } = await outcomeOf(given);
  const unfair = verdicts.filter(({ isFair }) => !isFair).map(({ team }) => team.role);
  expect(unfair, scenarioText(scenario, verdicts)).toEqual([]);
}

test.each(Object.keys(EXAMPLES))("the example %s is shared fairly", (name) =>
  expectFair(EXAMPLES[name]),
);

/** Seed 41478 simulates days, and beside other files it may get less than a third of a core. */
const LONG_SEED_MS = 900_000;

test.each(seeds(2))(
  "the cluster of seed %i is shared fairly",
  (seed) => expectFair(generate(seed)),
  LONG_SEED_MS,
);

test.each([
  [20318, "a series of runs does not win every tie against frameworks without claims"],
  [20399, "a role that has nothing for a moment gets precedence for only one of its frameworks"],
  [20618, "a service keeps its claim when one of its instances exits"],
  [20890, "a job that launches again and again does not win every tie"],
  [20927, "a large task passes a stuck claim that its sibling's small tasks pass"],
  [21326, "two subroles whose tasks exceed their shares leave a third its part"],
  [21467, "a job whose task exceeds its share waits between its tasks"],
  [21472, "a service waits too, although it claims only after its instance has exited"],
  [21478, "a gang catches up on the agents of its own role's job"],
  [22599, "a team does not use one precedence for two large claims"],
  [22968, "two frameworks of a role take turns, instead of taking another team's room"],
  [22931, "a short gang collects room away from the agents of its predecessor"],
  [22970, "a gang that follows its team does not take the next room of the client that it passes"],
  [31986, "a subrole waits for its leading sibling's room, and not for another team's"],
  [32195, "a team may be exactly one task below its share"],
  [34212, "a subrole whose room a sibling has won does not take another team's instead"],
  [32669, "the last gang of a client that lags within its team does not count against the team"],
  [35791, "a framework that has declined an offer without CPUs still wins only a part of the room"],
  [35896, "a framework with short tasks gets its share beside a large task that waits for memory"],
  [35904, "a subrole that wins a large task's room leaves its waiting sibling a part"],
])("seed %i: %s", (seed) => expectFair(generate(seed)));

const SPARE_PAIRS = [
  ["offers", "offers"],
  ["array", "offers"],
  ["array", "job"],
] as const;
const spareCases = seeds(1).flatMap((seed) => SPARE_PAIRS.map(([a, b]) => [a, b, seed] as const));

test.each(spareCases)("%s and %s share spare CPUs by weight (seed %i)", async (a, b, seed) => {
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
  const measure = async (windowSeconds: number) => {
    const used = await play({ ...scenario, windowSeconds });
    // The teams share what there was on average.
    const cpus = used[0] + used[1];
    const { verdicts } = judge({ ...scenario, agents: [{ cpus, mem: 3 * 32_768 }] }, used);
    return { cpus, verdicts, windowSeconds };
  };
  // When spare CPUs return, a tie can give one team all those of an agent. That evens out only
  // in a long window, which costs too much to use for every seed.
  const short = await measure(160);
  const { cpus, verdicts, windowSeconds } = short.verdicts.every(({ isFair }) => isFair)
    ? short
    : await measure(2_000);
  expect(
    verdicts.filter(({ isFair }) => !isFair),
    scenarioText({ ...scenario, windowSeconds }, verdicts),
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

// In the first five, a person stayed below an equal part. In the others, preemption took several
// notices, or too many or too few victims, or their room went to another claim.
test.each([
  80, 200, 270, 22070, 151900760, 52, 82, 146, 169, 189, 26, 102, 172, 3139, 3162, 4127, 5282, 5366,
  5582, 8177, 9107, 9197, 10072, 10367, 10852, 20252, 30650, 758869792,
])("the story of seed %i keeps them too", (seed) => expectToPass(generateStory(seed)));

test.each(openSeeds())("the cluster or story of open seed $seed still fails", async (open) => {
  const { verdicts } = await outcomeOf(generate(open.seed));
  const story = generateStory(open.seed);
  expectStillOpen(open, [
    ...verdicts.flatMap(({ isFair, team }) => (isFair ? [] : `${team.role} is below its share`)),
    ...judgeStory(story, await playStory(story)).failures,
  ]);
});
