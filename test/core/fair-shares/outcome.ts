/** Plays a scenario for as long as its verdict needs. */
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { type Scenario, windowOf } from "./scenario.ts";

const LONGER = 8;

/**
 * One tie can give a framework a whole agent for the length of its tasks. That evens out only in a
 * long window, which costs too much to use for every seed. Returns the scenario that was judged.
 */
export async function outcomeOf(scenario: Scenario) {
  const short = judge(scenario, await play(scenario));
  if (short.verdicts.every(({ isFair }) => isFair)) return { scenario, ...short };
  const { fromSeconds, toSeconds } = windowOf(scenario);
  const long = { ...scenario, windowSeconds: LONGER * (toSeconds - fromSeconds) };
  return { scenario: long, ...judge(long, await play(long)) };
}
