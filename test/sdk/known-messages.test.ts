/** Installed agents and earlier control planes send these words, so they are written out here. */
import { expect, test } from "vitest";
import { causeOf } from "../../worker/frameworks/core/attempts.ts";
import { KNOWN } from "../../worker/protocol/known-messages.ts";
import { commandExitCode } from "../../worker/protocol/tasks/exit-code.ts";
import { responseError } from "../../worker/sdk/error.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { startCluster } from "../frameworks/support/cluster.ts";

const LAUNCH = "Failed to launch container: ";

test.each([
  ["The machine was restarted while the container was running", "REBOOTED"],
  [`${LAUNCH}Failed to write to the sandbox /a: EPERM`, "NOT_STARTED"],
  [`${LAUNCH}The shell exited, before it started the command`, "NOT_STARTED"],
  [`${LAUNCH}The agent exited before it sent the command to the container`, "NOT_STARTED"],
  [`${LAUNCH}a and b cannot reach each other (b has no WireGuard)`, "NOT_STARTED"],
  [`${LAUNCH}another program is using the host port 80; stop it`, "NOT_STARTED"],
  [`${LAUNCH}The Docker daemon at /run/d.sock is not responding (EPIPE)`, "FALSE_START"],
  [`${LAUNCH}no such image`, "FAILED"],
])("the status message '%s' means %s", (message, cause) => {
  expect(causeOf({ state: "TASK_FAILED", message })).toBe(cause);
});

test("the other phrases keep their wording", () => {
  expect(commandExitCode("Command exited with status 3")).toBe(3);
  expect(commandExitCode("Command terminated with signal Killed")).toBe(137);
  expect(KNOWN).toMatchObject({
    noWireGuard: " has no WireGuard",
    outOfMemory: "Memory limit exceeded",
    fetchFailed: "Failed to fetch ",
    backupCommand: "the backup's command ",
    noRepository: "there is no repository",
    notAuthorized: "Not authorized",
  });
});

test("an error has its code whatever its message says, and gets it from an earlier release's text", async () => {
  const cluster = await startCluster();
  const reworded = async (request) => new Response("Other words.", await cluster.fetch(request));
  const master = `${cluster.url}/nowhere`;
  const operator = new Operator({ master, transport: inProcessTransport(reworded) });
  await expect(cluster.until(operator.whoami())).rejects.toMatchObject({ serverCode: "NOT_FOUND" });
  const earlier = responseError({ url: master, status: 404, body: "There is no cluster 'a'." });
  expect(earlier.serverCode).toBe("CLUSTER_NOT_FOUND");
});
