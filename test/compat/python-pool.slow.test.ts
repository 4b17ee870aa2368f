/** `Client.executor` of the Python package. The assertions are in python/pool.py. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Operator } from "../../worker/sdk/index.ts";
import { endEverything, rimrock, startProcess, succeed, textOf } from "../e2e/harness.ts";
import { blocksOf } from "../e2e/page.ts";
import { createClusterWithAgent } from "../e2e/shared-cluster.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { installWithExecutor, POOL_PROGRAMS } from "./python/pool-venv.ts";

const needs = requirement("python-venv");
let url: string;
let python: string;

const run = (...args: string[]) =>
  succeed(startProcess(python, [POOL_PROGRAMS, ...args], { env: { RIMROCK_MASTER: url } }));

describe.skipIf(needs.missing)(needs.title("a Python executor"), () => {
  beforeAll(async () => {
    const installed = installWithExecutor(["joblib==1.6.0"]);
    [{ url }, python] = await Promise.all([createClusterWithAgent(), installed]);
  }, 300_000);
  afterAll(endEverything);

  test("returns results and exceptions, and fails only a call that crashes", async () => {
    const { err } = await run("usual");
    expect(err).toEqual([]);
  });

  test("finishes its calls at the program's exit, and leaves a log and no framework", async () => {
    const [printed, task = ""] = (await run("unclosed")).out;
    expect(printed).toBe("noise");
    expect(textOf(await succeed(rimrock(["logs", task, "--master", url])))).toContain("noise");
    const { get_frameworks } = await new Operator({ master: url }).ask({ type: "GET_FRAMEWORKS" });
    expect(get_frameworks?.frameworks ?? []).toEqual([]);
  });

  if (runsAllCases)
    test("cancels at a shutdown also the calls that a worker has got in advance", async () => {
      await run("canceled");
    });

  test("keeps a worker's globals until the program changes them", async () => {
    await run("globals_persist");
  });

  test("keeps what globals share, and what the initializer has done to them", async () => {
    await run("shared_objects");
  });

  test("runs the initializer before a call's globals load, and not again for each call", async () => {
    await run("initializer_order");
    await run("former_partners");
  });

  test("sends the local modules that calls import, and reports an edit until its reload", async () => {
    await run("modules");
  });

  test("installs packages, and has the program's environment on a local cluster", async () => {
    const wheels = join(python, "../../wheels");
    await succeed(startProcess(python, ["-m", "pip", "download", "-d", wheels, "six==1.16.0"]));
    await run("packages");
  });

  test("sends data that calls share once, through the bucket", async () => {
    expect((await run("large_data")).err).toEqual([]);
  });

  test.each(["program", "worker"])("warns once if the %s cannot use the bucket", async (who) => {
    const { err } = await run("large_data", who);
    expect(err).toEqual([expect.stringContaining("large data travels slowly")]);
  });

  if (runsAllCases)
    test("bounds the memory and the disk that different large arguments take", async () => {
      await run("different_data");
    });

  test("stops its calls at an interrupt, and then takes new ones", async () => {
    await run("interrupted");
  });

  test("prints a call's output before its result, and says when it omits some", async () => {
    const { out, err } = await run("printing");
    expect([out.slice(0, 2), err]).toEqual([["from a program", "after the call"], ["to stderr"]]);
    expect(out.join("\n")).toContain("é\n[Output may be missing. See: rimrock logs pool-");
  });

  test("ends its threads once the program has dropped it", async () => {
    await run("abandoned");
  });

  test("runs joblib's batches, and stops the others if one fails", async () => {
    await run("with_joblib");
  });

  test("runs the guide's example", async () => {
    const [example] = blocksOf("docs/guides/python-client.md", "python").filter((it) =>
      it.includes("client.executor("),
    );
    const where = "import site; print(site.getsitepackages()[0])";
    const [packages = ""] = (await succeed(startProcess(python, ["-c", where]))).out;
    const args = ["-c", `import rimrock\nclient = rimrock.Client("${url}")\n${example}`];
    // The agent has this process's PATH, on which the example's workers find their `python3`.
    const env = { PYTHONPATH: packages, PYTHONDONTWRITEBYTECODE: "1" };
    expect((await succeed(startProcess("python3", args, { env }))).out).toEqual(["332833500"]);
  });

  test("says why its calls have no worker", async () => {
    const [{ err }] = await Promise.all([run("without_workers"), run("other_version")]);
    expect(err.join("\n")).toMatch(/2 calls are waiting for a worker: It is too large/);
  });

  if (runsAllCases)
    test("delivers each record once, although messages are lost, repeated and reordered", async () => {
      await run("lossy_channel");
    });
});
