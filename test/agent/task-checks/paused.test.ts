import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { readProcess } from "../../../agent/containerizer/supervisor/process-table.ts";
import { isPaused } from "../../../agent/task-checks/paused.ts";

/** Returns the PIDs of the shell, and of the child that it prints. */
async function start(script) {
  const shell = spawn("sh", ["-c", script], { detached: true });
  onTestFinished(() => void process.kill(-shell.pid, "SIGKILL"));
  return [shell.pid, Number(await once(shell.stdout, "data"))];
}

test("a task is paused while the program below its shell is stopped", async () => {
  const [shell, program] = await start("sleep 100 & echo $!; wait");
  expect(isPaused(shell)).toBe(false);
  process.kill(program, "SIGSTOP");
  await expect.poll(() => isPaused(shell)).toBe(true);
  process.kill(program, "SIGCONT");
  await expect.poll(() => isPaused(shell)).toBe(false);
});

test("one stopped worker of several does not pause a task", async () => {
  const [shell, worker] = await start("sleep 100 & sleep 100 & echo $!; wait");
  process.kill(worker, "SIGSTOP");
  await expect.poll(() => isPaused(worker)).toBe(true);
  expect(isPaused(shell)).toBe(false);
});

test("a program that is stopped at a terminal does not pause a task", async () => {
  const [server, editor] = await start("exec script -qc 'sleep 100 & echo $!; wait' /dev/null");
  onTestFinished(() => void process.kill(editor, "SIGKILL"));
  process.kill(editor, "SIGSTOP");
  await expect.poll(() => readProcess(editor).state).toBe("T");
  expect(isPaused(server)).toBe(false);
});
