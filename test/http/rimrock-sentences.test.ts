/** The errors of Rimrock's calls: each says what happened, to what, and what to do. */
import { expect, test } from "vitest";
import { type CallError, refusedCall } from "../../worker/api/master-errors.ts";

const ids = ["c1-0001", "c1-0002"];

test.each<readonly [CallError, string]>([
  [{ code: "QUESTION_EMPTY" }, "Specify a framework, a role, an agent, or resources to explain."],
  [{ code: "FRAMEWORK_NAME_UNKNOWN", name: "x" }, "use 'rimrock framework list' (GET_FRAMEWORKS)"],
  [{ code: "AGENT_NAME_UNKNOWN", name: "S7", meant: "S1" }, "Did you mean 'S1'?"],
  [{ code: "ROLE_NAME_UNKNOWN", name: "wbe", meant: "web" }, "Did you mean 'web'?"],
  [{ code: "FRAMEWORK_NAME_AMBIGUOUS", name: "x", ids }, "Use one of their IDs: c1-0001, c1-0002."],
  [{ code: "AGENT_NAME_AMBIGUOUS", name: "host", ids }, "Use one of their IDs: c1-0001, c1-0002."],
  [{ code: "FRAMEWORK_COMPLETED", frameworkId: "c1-0001" }, "c1-0001 was removed"],
  [{ code: "AGENT_MARKED_GONE", agentId: "c1-S1" }, "c1-S1 as permanently gone"],
  [
    { code: "SHAPE_UNREADABLE", text: "cpus", error: { code: "COLON_MISSING", piece: "cpus" } },
    "Example: cpus:2;mem:512.",
  ],
  [{ code: "SHAPE_RESERVED", text: "cpus(a):1" }, "Give only amounts"],
  [{ code: "SHAPE_EMPTY", text: "" }, "such as cpus:2;mem:512"],
  [{ code: "TRIAL_EMPTY" }, "There is nothing to simulate."],
  [
    { code: "TRIAL_TOO_LARGE", what: "tasks", count: 501, most: 500 },
    "Too many tasks for one what-if simulation: 501",
  ],
  [{ code: "TRIAL_TOO_LARGE", what: "rows", count: 30_000, most: 20_000 }, "the limit is 20000"],
  [
    { code: "TRIAL_TOO_LARGE", what: "offers", count: 2_000, most: 1_000 },
    "have not responded to 2000 resource offers",
  ],
  [{ code: "TRIAL_FRAMEWORK_AWAY", frameworkId: "c1-0001" }, "c1-0001 is disconnected"],
  [
    { code: "TRIAL_ROLE_NOT_SUBSCRIBED", frameworkId: "c1-0001", role: "ops" },
    "is not subscribed to the role 'ops'",
  ],
  [{ code: "TRIAL_FRAMEWORK_REFUSED", role: "ops" }, "role 'ops': the master would reject"],
])("%o", (error, part) => {
  expect(refusedCall(error).status).toBe(400);
  expect(refusedCall(error).body).toContain(part);
});
