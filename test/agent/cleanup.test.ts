/** Tests leave no process behind. */
import { expect, onTestFinished, test } from "vitest";
import { identifyProcess, isAlive, killNow } from "../../agent/dev/supervised-process.ts";
import { defined } from "../../worker/std/assert.ts";
import { endEverything, says, startProcess } from "../e2e/harness.ts";

test("cleanup kills a descendant that has dropped its environment and its process group", async () => {
  const parent = startProcess("sh", ["-c", "env -i setsid sh -c 'echo $$; exec sleep 600' & wait"]);
  const [pid] = await says(parent, /^\d+$/);
  const worker = defined(identifyProcess(Number(pid)), "the worker runs");
  onTestFinished(() => killNow(worker));
  await endEverything();
  await expect.poll(() => isAlive(worker)).toBe(false);
});
