/** The process that emulates agents for measurements. */
import { afterEach, expect, test } from "vitest";
import { BenchFramework } from "../../bench/bench-framework.ts";
import {
  endEverything,
  killAndAwaitRestart,
  startCluster,
  startProcess,
  until,
} from "../harness.ts";

afterEach(endEverything);

function paperAgents(...args: string[]) {
  return startProcess(process.execPath, ["test/support/run.mjs", "bench/paper-agents", ...args]);
}

test("paper agents run tasks for their duration, across a restart of the control plane", async () => {
  const cluster = await startCluster({ agents: 0 });
  const agents = paperAgents("--master", cluster.url, "--agents=20", "--task-duration=300ms");
  await until(() => agents.out.some((line) => line.startsWith("20 agents registered")), {
    what: () => `the agents have registered: ${agents.err}`,
  });
  const framework = new BenchFramework(cluster.url);
  const { offer } = await framework.offer(4);
  const startMs = performance.now();
  await framework.launch(offer, [
    { id: "default", command: "work" },
    { id: "short", command: "sleep 1" },
    { id: "long", command: "sleep 1000" },
  ]);
  expect(await framework.reached("default", "TASK_FINISHED")).toBeGreaterThan(startMs + 300);
  await killAndAwaitRestart(cluster, "control-plane");
  expect(await framework.reached("short", "TASK_FINISHED")).toBeGreaterThan(startMs + 1_000);
  agents.child.kill("SIGINT");
  expect(await agents.ended).toBe(0);
  expect(agents.out.at(-1)).toContain("20 agents, 1 tasks running, 2 ended");
  await framework.offer(4);
  await framework.end();
});

test("paper agents explain their options, and refuse to start without a master", async () => {
  const help = paperAgents("--help");
  expect(await help.ended).toBe(0);
  expect(help.out.join("\n")).toContain("--task-duration");
  const bare = paperAgents();
  expect(await bare.ended).toBe(1);
  expect(bare.err.join("\n")).toContain("--master");
});
