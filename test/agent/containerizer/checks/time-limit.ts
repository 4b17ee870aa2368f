/** A time limit holds without the agent: nothing here asks the containerizer to kill. */
import assert from "node:assert/strict";
import { inLab, processesWith, SLOWNESS, start, uniqueSleep, until, within } from "../harness.ts";
import type { Checks } from "../suite.ts";

export const timeLimitChecks: Checks = {
  "the watchdog kills a container at its time limit, with its daemons": (kind) =>
    inLab(kind, async (lab) => {
      const mark = uniqueSleep();
      const command = `setsid sleep ${mark} & exec env -i sleep ${mark}`;
      const { containerId } = await start(lab, command, { killAfterMs: 1_000 * SLOWNESS });
      const termination = await within(20_000, lab.containerizer.wait(containerId));
      assert.deepEqual(termination, { kind: "SIGNALED", signal: "SIGKILL", waitStatus: 9 });
      assert.deepEqual(processesWith(mark), []);
    }),

  "the watchdog leaves a grace period alone, and exits": (kind) =>
    inLab(kind, async (lab) => {
      const mark = uniqueSleep();
      const command = `trap "" TERM; sleep ${mark}`;
      const { containerId } = await start(lab, command, { killAfterMs: 3_600_000 });
      await until("it runs", () => processesWith(mark).length > 0);
      assert.notDeepEqual(processesWith(containerId), []);
      await lab.containerizer.terminate(containerId);
      await until("the watchdog exits", () => processesWith(containerId).length === 0);
      assert.equal(processesWith(mark).length, 1);
    }),
};
