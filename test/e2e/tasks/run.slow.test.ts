/** `rimrock run` on a whole cluster. */
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { endEverything, newFolder, rimrock, type TestProcess, until } from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

afterEach(endEverything);

const textOf = ({ out, err }: TestProcess): string => [...out, ...err].join("\n");

test("a local program runs on the cluster, with a file of the maximum size", async () => {
  const { url } = await createClusterWithAgent();
  const cwd = newFolder();
  writeFileSync(join(cwd, "worker"), '#!/bin/sh\nwc -c < "$2"; exit "$1"\n');
  chmodSync(join(cwd, "worker"), 0o755);
  writeFileSync(join(cwd, "größe"), new Uint8Array(1024 ** 2 - 1_000));
  const files = ["--file", "worker", "--file", "größe:daten/größe"];
  const line = ["run", "--master", url, ...files, "--", "./worker", "7", "daten/größe"];
  const run = rimrock(line, { cwd });
  expect(await run.ended, textOf(run)).toBe(7);
  expect(run.out.map((text) => text.trim())).toEqual([String(1024 ** 2 - 1_000)]);
});

test("run ends at its --timeout and at a signal, although the agent says nothing", async () => {
  const cluster = await createClusterWithAgent();
  const agent = cluster.agent.pid;
  const command = ["--master", cluster.url, "--", "sleep", "1000"];
  const signalled = rimrock(["run", "--name", "signalled", ...command]);
  const operator = new Operator({ master: cluster.url });
  await until(
    async () => {
      const { get_tasks } = await operator.ask({ type: "GET_TASKS" });
      return get_tasks?.tasks?.some(({ name }) => name === "signalled");
    },
    { what: () => `the task is launched: ${textOf(signalled)}` },
  );
  // A few seconds after its next launch, a stopped agent is no longer offered.
  process.kill(agent, "SIGSTOP");
  const timed = rimrock(["run", "--timeout", "1s", ...command]);
  expect(await timed.ended, textOf(timed)).toBe(124);
  process.kill(signalled.pid, "SIGTERM");
  expect(await signalled.ended, textOf(signalled)).toBe(130);
  process.kill(agent, "SIGCONT");
});
