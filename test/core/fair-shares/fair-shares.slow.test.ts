/** On a full cluster, every team gets the share that progressive filling gives it. */
import { expect, test } from "vitest";
import { seeds } from "../../support/search.ts";
import { EXAMPLES } from "./examples.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { scenarioText } from "./report.ts";
import { generate, type Scenario } from "./scenario.ts";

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
