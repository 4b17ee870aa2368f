/** Rules that hold for all tables of calls and endpoints. */
import { expect, test } from "vitest";
import { agentCalls, agentEndpoints, executorCalls } from "../../worker/api/agent-calls.ts";
import { masterCalls, rimrockCalls, schedulerCalls } from "../../worker/api/master-calls.ts";
import { type Endpoint, masterEndpoints } from "../../worker/api/master-endpoints.ts";

function publicRows(table: Readonly<Record<string, Endpoint>>): string[] {
  return Object.entries(table)
    .filter(
      ([, row]) => "kind" in row && row.kind !== "NOT_SERVED" && row.permission.kind === "PUBLIC",
    )
    .map(([name]) => name);
}

test("only probes, help, whoami, the UI's files and the agent's installer need no permission", () => {
  expect([schedulerCalls, rimrockCalls, executorCalls].flatMap(publicRows)).toEqual(["WHOAMI"]);
  expect(publicRows(masterCalls)).toEqual(["GET_HEALTH", "GET_VERSION"]);
  expect(publicRows(agentCalls)).toEqual(["GET_HEALTH", "GET_VERSION"]);
  // Each call to /api/v1 has a permission of its own.
  expect(publicRows(agentEndpoints)).toEqual(["/api/v1", "/health", "/version"]);
  expect(publicRows(masterEndpoints)).toEqual([
    "/agent/install",
    "/agent/rimrock-agent.mjs",
    // Always a 404.
    "/agent-link/*",
    "/ui/*",
    "/openapi.json",
    "/health/*",
    "/redirect/*",
    "/version/*",
    "/help/*",
    "/ping",
    "/marathon/ping",
    "/chronos/ping",
  ]);
});
