import { afterEach, expect, test } from "vitest";
import { endEverything, says, startProcess } from "../e2e/harness.ts";
import { CpuMeter } from "./cpu-meter.ts";

afterEach(endEverything);

/** Uses the same CPU time on any machine, and then waits for the end of its input. */
const BURN = `const used = ({ user, system }) => user + system;
  while (used(process.cpuUsage()) < 500_000);
  console.log("done");
  process.stdin.resume();`;

test.each([
  ["exits between two samples", (child) => child.stdin.end()],
  ["exits after a sample", (child, meter) => meter.sample() && child.stdin.end()],
  [
    "is killed with its parent",
    (child, meter) => meter.sample() && process.kill(-child.pid, "SIGKILL"),
  ],
])("the CPU time of a child that %s counts once", async (_, end) => {
  const script = '"$0" -e "$1"; exec sleep 600 >&-';
  const shell = startProcess("sh", ["-c", script, process.execPath, BURN], { stdio: "pipe" });
  const meter = new CpuMeter(shell.pid);
  await says(shell, /done/);
  end(shell.child, meter);
  await expect.poll(() => shell.child.stdout.readableEnded).toBe(true);
  const seconds = meter.sample();
  expect(seconds).toBeGreaterThan(0.45);
  expect(seconds).toBeLessThan(0.9);
});
