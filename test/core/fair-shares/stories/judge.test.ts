/** The judges of stories, on attempts that no scheduler has made. */
import { expect, test } from "vitest";
import { dueOf } from "./dues.ts";
import { machines, queue } from "./generate.ts";
import { judgeStory } from "./judge.ts";

const [a, b] = [queue("a", 1), queue("b", 1, { startSeconds: 100 })];
const STORY = {
  agents: machines(1, 8),
  queues: [a, b],
  preemptible: ["a", "b"],
  noticeSeconds: 10,
  reclaimAfterSeconds: 60,
  checks: ["reclaim"],
  fromSeconds: 0,
  toSeconds: 1_000,
};

/** The first team fills the machine, and loses some tasks to the second. */
function failuresOf({ victims = 4, gained = victims, at = 160, ...changes }) {
  const tasks = (count, attempt) =>
    Array.from({ length: count }, () => ({ agent: 0, start: 0, end: Infinity, ...attempt }));
  const attempts = [
    ...tasks(8 - victims, { queue: a }),
    ...tasks(victims, { queue: a, preempted: at, end: at + 10 }),
    ...tasks(gained, { queue: b, start: at + 10 }),
  ];
  return judgeStory({ ...STORY, ...changes }, attempts).failures.join("\n");
}

test("a team that reclaims exactly its share after the delay passes", () => {
  expect(failuresOf({})).toBe("");
});

test.each([
  [{ victims: 3 }, "has its share never"],
  [{ at: 221 }, "61 s late"],
  [{ at: 150 }, "no role had waited"],
  [{ victims: 5 }, "within its role's share"],
  [{ victims: 4, gained: 3 }, "room that stays free"],
  [{ minRunTimeSeconds: 200 }, "had not run for long enough"],
  [{ preemptible: ["b"] }, "not preemptible"],
  [{ quotas: { a: { guarantee: 5 } } }, "took from a guarantee"],
  [{ quotas: { b: { limit: 3 } } }, "exceeds its limit"],
])("reclaiming with %j fails", (changes, failure) => {
  expect(failuresOf(changes)).toContain(failure);
});

test("dues follow the weights down the tree, after a small demand has been met", () => {
  const queues = [
    queue("org/a", 1),
    queue("org/b", 1),
    queue("c", 1),
    queue("d", 1, { demand: 2 }),
  ];
  const story = { agents: machines(1, 26), queues, weights: { org: 2, "org/a": 3 } };
  expect(queues.map(({ role }) => dueOf(story, role, 0).cpus)).toEqual([12, 4, 8, 2]);
});
