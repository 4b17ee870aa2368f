import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  startCluster,
  textOf,
} from "../../e2e/harness.ts";

afterEach(endEverything);

test("job run -f follows a retry, outlasts kill -9 of the control plane, and exits as the task does", async () => {
  const cluster = await startCluster();
  const cwd = newFolder();
  const job = (line: string) =>
    rimrock(["--master", cluster.url, "job", ...line.split(" ")], { cwd });
  const script = `echo "try $CHRONOS_JOB_RUN_ATTEMPT $1"; until [ -e '${cwd}/gate' ]; do sleep 0.05; done; exit 7`;
  writeFileSync(join(cwd, "work"), script);
  expect(await job("add work --retries 1 --backoff 1ms --file work -- sh work").ended).toBe(0);

  const run = job("run work -f -- a;b");
  await expect.poll(() => textOf(run), { timeout: 60_000, interval: 50 }).toContain("try 0 a;b");
  await killAndAwaitRestart(cluster, "control-plane");
  writeFileSync(join(cwd, "gate"), "");
  expect(await run.ended, textOf(run)).toBe(7);
  expect(textOf(run).match(/try \d/g)).toEqual(["try 0", "try 1"]);

  const logs = job("logs work --attempt 0");
  expect(await logs.ended).toBe(0);
  expect(textOf(logs)).toContain("try 0");
}, 120_000);
