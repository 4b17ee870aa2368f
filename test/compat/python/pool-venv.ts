/** A fresh virtualenv with the package and its extra `executor`. `endEverything` removes it. */
import { join } from "node:path";
import { newFolder, ROOT, startProcess, succeed } from "../../e2e/harness.ts";

export const POOL_PROGRAMS = join(ROOT, "test/compat/python/pool.py");
/** Every user may run it, and workers need the same version as their program. */
export const SYSTEM_PYTHON = "/usr/bin/python3";

/** Resolves with the path of its `python`. */
export async function installWithExecutor(others: readonly string[] = []): Promise<string> {
  const venv = newFolder();
  await succeed(startProcess(SYSTEM_PYTHON, ["-m", "venv", venv]));
  const packages = [
    `${join(ROOT, "worker/sdk/python")}[executor]`,
    "cloudpickle==3.1.3",
    ...others,
  ];
  await succeed(startProcess(join(venv, "bin/pip"), ["install", ...packages]));
  return join(venv, "bin/python");
}
