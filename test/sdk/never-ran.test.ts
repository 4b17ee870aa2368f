import { expect, test } from "vitest";
import { enumRows } from "../../worker/protocol/descriptors.ts";
import { neverRan } from "../../worker/sdk/never-ran.ts";

const states = Object.keys(enumRows["mesos.v1.TaskState"]);
const reasons = [undefined, ...Object.keys(enumRows["mesos.v1.TaskStatus.Reason"])];
const sources = [undefined, ...Object.keys(enumRows["mesos.v1.TaskStatus.Source"])];
const statuses = states.flatMap((state) =>
  reasons.flatMap((reason) => sources.map((source) => ({ state, reason, source }))),
);

/** State, reason, source, and when it counts. The first match decides; without one, never. */
const table = [
  ["TASK_DROPPED", "REASON_INVALID_OFFERS", "*", "always"],
  ["TASK_LOST", "REASON_INVALID_OFFERS", "*", "always"],
  ["TASK_GONE", "REASON_RECONCILIATION", "*", "always"],
  ["TASK_DROPPED", "REASON_AGENT_DRAINING", "*", "always"],
  ["TASK_DROPPED", "REASON_AGENT_DISCONNECTED", "*", "always"],
  ["TASK_DROPPED", "*", "*", "with every drop"],
  ["TASK_LOST", "REASON_RECONCILIATION", "SOURCE_AGENT", "with every drop"],
];

function whenOf({ state, reason, source }) {
  const matches = (row) => [state, reason, source].every((it, at) => ["*", it].includes(row[at]));
  return table.find(matches)?.[3];
}

test.each([
  [false, ["always"]],
  [true, ["always", "with every drop"]],
])(
  "with countsEveryDrop %s, only the table's updates show that a task never ran",
  (countsEveryDrop, counted) => {
    const found = statuses.filter((it) => neverRan(it, { mayHaveRun: false, countsEveryDrop }));
    expect(found).toEqual(statuses.filter((it) => counted.includes(whenOf(it))));
    expect(new Set(found.map(whenOf))).toEqual(new Set(counted));
  },
);

test("no update shows that a task never ran once it may have", () => {
  for (const countsEveryDrop of [false, true])
    expect(statuses.filter((it) => neverRan(it, { mayHaveRun: true, countsEveryDrop }))).toEqual(
      [],
    );
});
