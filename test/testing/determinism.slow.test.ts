/** A `TestCluster` repeats itself exactly, and neither hangs nor keeps a process alive. */

import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { build } from "esbuild";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { TEXT_LOADERS } from "../../agent/dev/text-loaders.mjs";
import { TestCluster } from "../../agent/testing/index.ts";
import { Operator } from "../../worker/sdk/index.ts";
import { Launcher } from "./launcher.ts";

afterEach(() => void vi.useRealTimers());

/** Uses WebCrypto, the built-in frameworks, a scheduler, and faults of agents and master. */
async function story(seed: number, beforeLaunch?: () => Promise<unknown>): Promise<string[]> {
  const cluster = new TestCluster({ agents: 2, seed });
  const { secrets, services } = new Operator(cluster.connection);
  const app = new Launcher(cluster, "t1", "t2");
  if (beforeLaunch) app.beforeLaunch = beforeLaunch;
  await Promise.all(["a", "b", "c"].map((name) => secrets.set(name, { value: Buffer.from(name) })));
  await cluster.apply({
    id: "/web",
    cmd: "serve",
    instances: 2,
    env: { KEY: { secret: "key" } },
    secrets: { key: { source: "b" } },
  });
  await cluster.until(
    async () => (await services.list()).count === 1 && cluster.ran().length === 4,
  );
  cluster.agent("a1").kill("5s");
  cluster.master.restart("2s");
  await cluster.advance("20s");
  await cluster.close();
  return cluster.trace();
}

test("a seed gives one trace, also beside other clusters and with real I/O between calls", async () => {
  const alone = await story(7);
  const [again, other, slow] = await Promise.all([
    story(7),
    story(8),
    story(7, () => readFile(new URL(import.meta.url))),
  ]);
  expect(again).toEqual(alone);
  expect(slow).toEqual(alone);
  expect(other).not.toEqual(alone);
});

test("it works under fake timers", async () => {
  vi.useFakeTimers();
  const faked = await story(7);
  vi.useRealTimers();
  expect(faked).toEqual(await story(7));
});

test("a loop that lets no virtual time pass is reported", async () => {
  const cluster = new TestCluster({ agents: 0 });
  const again = (): unknown => cluster.connection.clock.after(0, again);
  again();
  await expect(cluster.advance("1s")).rejects.toThrow(/Busy loop: .* 6000 timers.*\nTrace: /);
});

test("a cluster with more tasks may do more at one instant", async () => {
  await using cluster = new TestCluster();
  await cluster.operator.runs.create({ command: "./work", cpus: 0.1, instances: 20 });
  await cluster.advance("10s");
  for (let left = 7_000; left > 0; left--) cluster.connection.clock.after(1, () => {});
  await cluster.advance("1s");
});

test("so is polling outside any wait", async () => {
  const operator = new Operator(new TestCluster({ agents: 0 }).connection);
  const poll = async () => {
    for (;;) await operator.ask({ type: "GET_HEALTH" });
  };
  await expect(poll()).rejects.toThrow(/Busy loop.*cluster.until/);
});

test("a process ends by itself although its clusters are open and a scheduler is retrying", async () => {
  const folder = await mkdtemp(join(tmpdir(), "rimrock-testing-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const contents = `
    import { TestCluster } from "../../agent/testing/test-cluster.ts";
    import { Launcher } from "./launcher.ts";
    for (const downtime of ["0s", "100d"]) {
      const cluster = new TestCluster();
      await cluster.until(new Launcher(cluster, "t1").has("t1", "TASK_RUNNING"));
      cluster.master.restart(downtime);
      console.log(cluster.ran()[0].state);
    }`;
  const outfile = join(folder, "main.mjs");
  const resolveDir = fileURLToPath(new URL(".", import.meta.url));
  // Commands are loaded on demand, and this program runs none.
  const external = ["*/command-line.ts", "*/definition-file.ts"];
  const options = { bundle: true, loader: TEXT_LOADERS, platform: "node", format: "esm" } as const;
  await build({ ...options, stdin: { contents, resolveDir }, outfile, external });
  const output = await promisify(execFile)(process.execPath, [outfile], { timeout: 120_000 });
  expect(output).toEqual({ stdout: "running\nrunning\n", stderr: "" });
});
