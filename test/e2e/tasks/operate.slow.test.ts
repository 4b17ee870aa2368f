/** What operators do to tasks and frameworks, on a running cluster. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { endEverything, rimrock, type TestProcess, until } from "../harness.ts";
import { type ClusterWithAgent, createClusterWithAgent } from "../shared-cluster.ts";

let cluster: ClusterWithAgent;

beforeAll(async () => {
  cluster = await createClusterWithAgent();
});

afterAll(endEverything);

/** Runs to completion, and returns the exit code and output. */
async function run(...argv: readonly string[]): Promise<readonly [code: unknown, text: string]> {
  const ran = rimrock(argv, { env: { RIMROCK_MASTER: cluster.url } });
  const code = await ran.ended;
  return [code, [...ran.out, ...ran.err].join("\n")];
}

async function task(name: string): Promise<TestProcess> {
  const loop = "echo ready; while :; do sleep 0.2; done";
  const flags = ["--master", cluster.url, "--name", name, "--cpus", "0.1", "--mem", "32"];
  const started = rimrock(["run", ...flags, "--", "sh", "-c", loop]);
  await until(() => started.out.includes("ready"), {
    what: () => `${name} runs; ${started.err.join("\n")}`,
  });
  return started;
}

test("a task that an operator kills ends, and is reported as killed by an operator", async () => {
  const victim = await task("victim");
  const [, page] = await run("task", "show", "victim");
  expect(page).toContain("command    sh -c 'echo ready;");
  expect(await run("task", "kill", "victim", "--wait")).toEqual([
    0,
    expect.stringMatching(/TASK_KILLED: Killed by an operator: Command terminated with signal/),
  ]);
  expect(await victim.ended).toBe(143);
  expect(await run("audit")).toEqual([0, expect.stringMatching(/KILL_TASK .*\/victim/)]);
});

test("a framework that is torn down takes its tasks along", async () => {
  const victim = await task("framed");
  expect(await run("framework", "teardown", "rimrock run framed")).toEqual([
    0,
    expect.stringContaining("removed framework"),
  ]);
  expect(await victim.ended).not.toBe(0);
  const [, list] = await run("ps");
  expect(list).not.toContain("framed");
});
