/**
 * Each process costs a launch about a millisecond. If this fails, start the new one only for the
 * tasks that use its feature.
 */
import { execFileSync } from "node:child_process";
import { afterAll, afterEach, expect, test } from "vitest";
import { median } from "../../bench/figure.ts";
import { requirement } from "../../support/require.ts";
import { beforeStart, endMasters } from "./agent-lab.ts";
import { cleanUp, startAgent } from "./agent-process.ts";

afterEach(endMasters);
afterAll(() => cleanUp());

const need = requirement("cgroups");

test.skipIf(need.missing).each([
  ["process", 4],
  ["cgroups", 7],
])(
  need.title("a %s agent starts at most %i processes and threads for a task"),
  async (runtime, limit) => {
    const { master, args } = await beforeStart(
      "--containerizers",
      "mesos",
      "--containerizer",
      runtime,
    );
    // A PID namespace numbers its processes and threads by itself.
    const through = ["unshare", "--pid", "--mount-proc", "--kill-child"];
    const { child } = await startAgent(args, { through });
    await master.until("the agent registers", () => master.registrations[0]);
    const inside = [`--pid=/proc/${child.pid}/ns/pid_for_children`, "sh", "-c", "echo $$"];
    const nextPid = () => Number(execFileSync("nsenter", inside));
    const counts = [];
    for (let round = 0; round < 5; round++) {
      const first = nextPid();
      for (let n = 0; n < 10; n++) {
        master.run(`t${round}-${n}`, "true");
        await master.state(`t${round}-${n}`, "TASK_FINISHED");
      }
      counts.push((nextPid() - first - 1) / 10);
    }
    // A spare supervisor may start on either side of a round's end.
    expect(median(counts), String(counts)).toBeLessThan(limit + 0.9);
  },
);
