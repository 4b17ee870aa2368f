/** The judge itself, on cases whose results are known. */
import { expect, test } from "vitest";
import { EXAMPLES } from "./examples.ts";
import { judge } from "./judge.ts";

const fairness = (scenario, used) => judge(scenario, used).verdicts.map(({ isFair }) => isFair);
const team = (role, rest = {}) => ({ role, kind: "array", cpus: 1, mem: 1, seconds: 60, ...rest });

test("the paper's example gives 3 and 2 tasks", () => {
  expect(judge(EXAMPLES.paper, [3, 2]).verdicts).toMatchObject([
    { share: expect.closeTo(3, 1), whole: 3 },
    { share: expect.closeTo(2, 1), whole: 2 },
  ]);
});

test("siblings divide their parent's share, after a small demand has been met", () => {
  const teams = [team("org/a"), team("org/b"), team("org/b"), team("c"), team("d", { demand: 2 })];
  const scenario = { agents: [{ cpus: 26, mem: 99 }], teams, weights: { org: 2, "org/a": 3 } };
  const { verdicts } = judge(scenario, [0, 0, 0, 0, 0]);
  expect(verdicts.map(({ share }) => Math.round(share))).toEqual([12, 2, 2, 8, 2]);
});

test("a team needs 90% of its share or all but one task, and must not starve", () => {
  const large = { agents: [{ cpus: 40, mem: 99 }], teams: [team("a"), team("b")] };
  expect(fairness(large, [18.1, 17.9])).toEqual([true, false]);
  expect(fairness(EXAMPLES.framework, [2.1, 1.9])).toEqual([true, false]);
  expect(fairness(EXAMPLES.weights, [8, 0])).toEqual([true, false]);
});

test("a team needs less where separate agents have no room for its share", () => {
  const agents = Array(8).fill({ cpus: 5, mem: 99 });
  const [verdict] = judge({ agents, teams: [team("a", { cpus: 3 })] }, [7.5]).verdicts;
  expect(verdict).toMatchObject({ share: expect.closeTo(13.33, 1), whole: 8, isFair: true });
});

test("a team needs only a start while smaller tasks keep its role above its share", () => {
  const teams = [team("a"), team("b"), team("b", { cpus: 2 })];
  const scenario = { agents: [{ cpus: 40, mem: 99 }], teams };
  expect(fairness(scenario, [18.5, 21, 0.2])).toEqual([true, true, true]);
  expect(fairness(scenario, [18.5, 21, 0])).toEqual([true, true, false]);
  expect(fairness(scenario, [20, 19, 0.5])).toEqual([true, true, false]);
});

test("a team bears its part of the room that is idle for a gang, but not of more", () => {
  const teams = [team("a"), team("b", { kind: "gangs", members: 8 })];
  const scenario = { agents: [{ cpus: 80, mem: 99 }], teams };
  expect(fairness(scenario, [35, 41])).toEqual([true, true]);
  expect(fairness(scenario, [35, 45])).toEqual([false, true]);
  expect(fairness(scenario, [33, 36])).toEqual([false, true]);
});

test("a team may lose one task to an array that waits for `parallel`", () => {
  const teams = [team("a", { cpus: 4 }), team("b"), team("c"), team("d", { demand: 1 })];
  const scenario = { agents: [{ cpus: 8, mem: 99 }], teams, weights: { b: 2, c: 3 } };
  expect(judge(scenario, [1, 1, 2, 1]).verdicts[2].whole).toBe(1);
  const endless = { ...scenario, teams: teams.with(3, { ...teams[3], kind: "service" }) };
  expect(judge(endless, [1, 1, 2, 1]).verdicts[2].whole).toBe(2);
});

test("small tasks beside a teammate's memory need no room that a gang of another role is due", () => {
  const gangs = team("c", { kind: "gangs", members: 4, seconds: 90 });
  const large = team("a", { mem: 16, seconds: 180 });
  const teams = [team("a", { mem: 0.5, seconds: 30 }), large, team("b", { seconds: 90 }), gangs];
  const scenario = { agents: [{ cpus: 32, mem: 96 }], teams, weights: { a: 2, b: 2, c: 3 } };
  expect(fairness(scenario, [3.4, 1.8, 10.8, 15.6])).toEqual([true, true, true, true]);
  expect(fairness(scenario, [1, 2, 12, 16])[0]).toBe(false);
});
