/** Warnings and requested signals, with a real agent and real processes. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { endEverything, newFolder, rimrock, says, startAgent, succeed, until } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

afterEach(endEverything);

async function startWithAgent() {
  const { url } = await createCluster();
  const [workDir, log] = [newFolder(), join(newFolder(), "log")];
  const runAgent = () => startAgent(url, workDir, ["--resources", "cpus:1;mem:256"]);
  const lines = () => (existsSync(log) ? readFileSync(log, "utf8").trim().split("\n") : []);
  return {
    runs: new Operator({ master: url }).runs,
    cli: (...args: string[]) => succeed(rimrock(args, { env: { RIMROCK_MASTER: url } })),
    agent: runAgent(),
    runAgent,
    lines,
    logs: (line: string) =>
      until(() => lines().includes(line), { what: () => `${line} in ${lines()}` }),
    /** Logs its signals, and those of a child. `onWarning` follows USR1. */
    script: (onWarning = ":") => `exec >>${log}
      sh -c 'trap "echo child" USR1 USR2; while sleep 0.1; do :; done' &
      trap 'echo USR1; ${onWarning}' USR1; trap 'echo USR2' USR2; trap 'echo TERM; exit 1' TERM
      echo attempt $RIMROCK_RUN_ATTEMPT; [ $RIMROCK_RUN_ATTEMPT = 1 ] || exit 0
      while :; do sleep 0.1; done`,
  };
}

test("a warned task saves its state, and continues without a retry", async () => {
  const { runs, cli, script, lines } = await startWithAgent();
  const signal = { name: "USR1", seconds: 598 } as const;
  const terms = { signal, timeLimitSeconds: 600, requeueExitCode: 75 };
  const { id } = await runs.create({ command: script("exit 75"), ...terms });
  await cli("runs", "wait", id);
  expect(lines()).toEqual(["attempt 1", "USR1", "attempt 2"]);
});

test("the main process gets each signal once, also across a crash of the agent", async () => {
  const { runs, agent, runAgent, script, lines, logs } = await startWithAgent();
  const signal = { name: "USR1", seconds: 598 } as const;
  const { id } = await runs.create({ command: script(), signal, timeLimitSeconds: 600 });
  await logs("USR1");
  agent.child.kill("SIGKILL");
  await agent.ended;
  await says(runAgent(), /registered as/);
  await runs.signal(id, "USR2");
  await logs("USR2");
  await runs.kill(id);
  await logs("TERM");
  expect(lines()).toEqual(["attempt 1", "USR1", "USR2", "TERM"]);
});

test("at a preemption, the warning replaces SIGTERM", async () => {
  const { runs, cli, script, lines, logs } = await startWithAgent();
  await cli("role", "preemptible", "batch=60s");
  await cli("role", "priority", "urgent=10");
  const batch = { role: "batch", cpus: 1, signal: { name: "USR1" } } as const;
  const { id } = await runs.create({ command: script("exit 1"), ...batch });
  await logs("attempt 1");
  await runs.create({ command: "true", role: "urgent", cpus: 1 });
  await cli("runs", "wait", id);
  expect(lines()).toEqual(["attempt 1", "USR1", "attempt 2"]);
});
