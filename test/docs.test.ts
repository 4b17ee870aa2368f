/** docs/reference/compatibility.md lists every call, endpoint, event and capability. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { agentCalls, agentEndpoints, executorCalls } from "../worker/api/agent-calls.ts";
import { masterCalls, schedulerCalls } from "../worker/api/master-calls.ts";
import { listedPaths } from "../worker/api/master-endpoints.ts";
import { enumRows } from "../worker/protocol/descriptors.ts";
import { defined } from "../worker/std/assert.ts";

const page = readFileSync(new URL("../docs/reference/compatibility.md", import.meta.url), "utf8");

test.each([
  ["Scheduler events", "mesos.v1.scheduler.Event.Type"],
  ["Offer operations", "mesos.v1.Offer.Operation.Type"],
  ["Framework capabilities", "mesos.v1.FrameworkInfo.Capability.Type"],
  ["Agent capabilities", "mesos.v1.AgentInfo.Capability.Type"],
])("%s: each has one row, and no other", (heading, name) => {
  const values = Object.keys(defined(enumRows[name], `${name} is an enum`));
  expect(rowsOf(heading)).toEqual(values.filter((value) => value !== "UNKNOWN").sort());
});

test.each([
  ["Scheduler calls", schedulerCalls],
  ["Operator calls", masterCalls],
  ["Agent calls", agentCalls],
  ["Executor calls", executorCalls],
])("%s: the page and the call table agree on what is served", (heading, table) => {
  const calls = Object.entries(table).filter(([name]) => name !== "UNKNOWN");
  expect(rowsOf(heading)).toEqual(calls.map(([name]) => name).sort());
  const notServed = calls.filter(([, { kind }]) => kind === "NOT_SERVED");
  expect(rowsOf(heading, "not served")).toEqual(notServed.map(([name]) => name).sort());
});

test("the page lists the paths of the endpoint tables, and no others", () => {
  const additions = rowsOf("Rimrock's endpoints", ".*").map((row) =>
    row.replace(/^\w+ |\?.*|\/[A-Z]+$/g, ""),
  );
  expect([...rowsOf("Endpoints of the master"), ...new Set(additions)].sort()).toEqual(listedPaths);
  expect(rowsOf("Endpoints of the agent")).toEqual(Object.keys(agentEndpoints).sort());
});

/** The sorted names in the first column of a section's table, where the second one matches. */
function rowsOf(heading: string, verdict = "same|better|not served"): readonly string[] {
  const section = defined(
    page.split(/^## /m).find((part) => part.startsWith(heading)),
    `the page has the section '${heading}'`,
  );
  return [...section.matchAll(new RegExp(`^\\| \`([^|]+)\` \\| (?:${verdict}) \\|`, "gm"))]
    .flatMap(([, names = ""]) => names.split("`, `"))
    .sort();
}
