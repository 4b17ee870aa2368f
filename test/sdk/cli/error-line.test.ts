/** What a failure is to the user: one line, and a next step that helps. */
import { expect, test } from "vitest";
import { errorLine } from "../../../agent/cli/toolkit/terminal/error-line.ts";
import { responseError, SchedulerError } from "../../../worker/sdk/error.ts";
import { processOutput } from "../../../worker/sdk/task-io/process-stream.ts";

test("an unreachable agent is not reported as an unreachable master", () => {
  expect(answered(503, "Agent c-S1 is not connected. Try again.", "/agent/c-S1/api/v1")).toBe(
    "rimrock: Agent c-S1 is not connected. Try again.",
  );
  const noMaster = new SchedulerError("UNAVAILABLE", "no response from http://h/agent/c-S1/api/v1");
  expect(errorLine(noMaster)).toContain("start a local one with: rimrock start");
  const restarting = "The control plane is restarting. Send it again.";
  expect(answered(503, restarting)).toBe(`rimrock: ${restarting}`);
});

test("output that breaks off, in a record or with its connection, is reported as such", async () => {
  const bodies = [
    new Blob(["1\n"]).stream(),
    new ReadableStream({ start: (controller) => controller.error(new Error("other side closed")) }),
  ];
  for (const body of bodies) {
    const output = processOutput(new Response(body), new AbortController().signal);
    const error = await output.next().catch((cause: unknown) => cause);
    expect(SchedulerError.is(error, "STREAM_ENDED")).toBe(true);
    expect(errorLine(error)).toContain("the agent restarted, or the connection to it was lost");
  }
});

function answered(status: number, body: string, path = "/api/v1"): string {
  return errorLine(responseError({ url: `http://h${path}`, status, body }));
}

test.each([
  [
    400,
    "Role 'a' has no quota. To list the quotas, use GET_QUOTA.",
    "Role 'a' has no quota. To list the quotas, use `rimrock quota list`.",
  ],
  [
    409,
    "Stop some of its tasks first, or set 'force'.",
    "Stop some of its tasks first, or use --force.",
  ],
  [
    404,
    "There is no agent 'c-S77' in this cluster. To list the agents, use 'rimrock agent list' (GET_AGENTS).",
    "There is no agent 'c-S77' in this cluster. To list the agents, use `rimrock agent list`.",
  ],
])("a refusal (%i) is reported in the words of the command line", (status, sentence, expected) => {
  expect(answered(status, sentence)).toBe(`rimrock: ${expected}`);
});

test.each([
  [409, "/shop/web is being deployed; see: rimrock service show /shop/web"],
  [409, "the run has finished"],
  [422, "Field 'cpus' is invalid. Check it with: rimrock apply --dry-run"],
])("the master's message (%i) is shown without the URL, however it ends", (status, message) => {
  expect(answered(status, message)).toBe(`rimrock: ${message}`);
});

test("a failed authentication names the cluster", () => {
  expect(answered(401, "The token has expired.")).toBe(
    "rimrock: cannot authenticate to http://h: The token has expired.",
  );
});

test("an untrusted certificate gets advice about the CA", () => {
  const error = new SchedulerError("UNAVAILABLE", "no response: UNABLE_TO_VERIFY_LEAF_SIGNATURE");
  expect(errorLine(error)).toMatch(/RIMROCK_CA$/);
});

test("a 404 without a master's message may come from any server", () => {
  for (const body of ["<html>Not Found.</html>", "404 page not found", ""]) {
    expect(answered(404, body)).toContain("check that --master is the URL of a Rimrock");
  }
});

test("a Rimrock-only call distinguishes an old master from a missing one", () => {
  const nothing = "There is nothing at /kill-task. The APIs are at /api/v1.";
  expect(answered(404, nothing, "/kill-task")).toContain("an older Rimrock");
});
