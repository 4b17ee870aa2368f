/** Whether processes want a CPU, by the states of their threads. */
import { spawn } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { hasRunnableThread } from "../../../agent/containerizer/supervisor/process-table.ts";

function start(program: string, ...args: string[]): number {
  const child = spawn(program, args, { stdio: "ignore" });
  onTestFinished(() => void child.kill("SIGKILL"));
  return Number(child.pid);
}

test("a sleeping process wants no CPU, a busy one does, and no process says nothing", async () => {
  const [sleeping, busy] = [start("sleep", "100"), start("sh", "-c", "while :; do :; done")];
  await expect.poll(() => hasRunnableThread([sleeping]), { timeout: 10_000 }).toBe(false);
  await expect.poll(() => hasRunnableThread([sleeping, busy]), { timeout: 10_000 }).toBe(true);
  expect(hasRunnableThread([])).toBeUndefined();
});
