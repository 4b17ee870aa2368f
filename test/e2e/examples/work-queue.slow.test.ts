/** The work queues that need no compiler. `npm run workloads` tests all four under failures. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { endEverything, newFolder, ROOT, startProcess, textOf } from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

const python = requirement("python");
let url: string;

beforeAll(async () => {
  ({ url } = await createClusterWithAgent());
});
afterAll(endEverything);

async function expectRetries(program: string, script: string): Promise<void> {
  const cwd = newFolder();
  const failsOnce = `test -e "${cwd}/mark" || { touch "${cwd}/mark"; exit 1; }`;
  writeFileSync(join(cwd, "items"), `true\n\n${failsOnce}\nexit 7`);
  writeFileSync(join(cwd, "empty"), "\n");
  const library = { PYTHONPATH: join(ROOT, "worker/sdk/python"), PYTHONDONTWRITEBYTECODE: "1" };
  const options = { cwd, env: { RIMROCK_MASTER: url, ...library } };
  const queue = startProcess(program, [script, "items", "2"], options);
  expect(await queue.ended, textOf(queue)).toBe(1);
  expect(queue.out.toSorted()).toEqual([
    "line 1, attempt 1: succeeded",
    "line 3, attempt 2: succeeded",
    "line 4, attempt 2: failed with TASK_FAILED: Command exited with status 7",
  ]);
  const idle = startProcess(program, [script, "empty"], options);
  expect([await idle.ended, idle.out]).toEqual([0, []]);
}

async function buildQueue(): Promise<string> {
  const outfile = join(newFolder(), "work-queue.mjs");
  await build({
    entryPoints: [join(ROOT, "docs/examples/queue-typescript/work-queue.ts")],
    bundle: true,
    platform: "node",
    format: "esm",
    outfile,
  });
  return outfile;
}

test("the TypeScript work queue retries each line up to the limit", async () => {
  await expectRetries(process.execPath, await buildQueue());
});

test("the TypeScript work queue continues after kill -9, unless a started line has changed", async () => {
  const script = await buildQueue();
  const cwd = newFolder();
  const start = (items: string) => {
    writeFileSync(join(cwd, "items"), items);
    return startProcess(process.execPath, [script, "items"], { cwd, env: { RIMROCK_MASTER: url } });
  };
  const line = `echo ran >>"${cwd}/log"; until test -e "${cwd}/go"; do sleep 0.1; done`;
  const first = start(line);
  await expect.poll(() => existsSync(join(cwd, "log"))).toBe(true);
  first.child.kill("SIGKILL");
  await first.ended;
  const changed = start("true");
  expect(await changed.ended).toBe(2);
  expect(textOf(changed)).toContain("line 1 has changed");
  writeFileSync(join(cwd, "go"), "");
  const second = start(line);
  expect([await second.ended, second.out]).toEqual([0, ["line 1, attempt 1: succeeded"]]);
  expect(readFileSync(join(cwd, "log"), "utf8")).toBe("ran\n");
});

test.skipIf(python.missing)(python.title("the Python work queue does the same"), () =>
  expectRetries("python3", join(ROOT, "docs/examples/queue-python/work_queue.py")),
);
