/** Graceful termination: every process in the container gets time to exit. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import type { ContainerSpec } from "../../../../agent/containerizer/containerizer.ts";
import {
  inLab,
  type Lab,
  letGo,
  output,
  processesWith,
  specOf,
  start,
  uniqueSleep,
  until,
  within,
} from "../harness.ts";
import type { Checks } from "../suite.ts";

const LOOP = "while :; do sleep 0.02; done";
const ended = { kind: "SIGNALED", signal: "SIGTERM", waitStatus: 15 } as const;

/** A server that runs `last` when signalled, behind a shell that the signal kills at once. */
async function serverBehindShell(lab: Lab, last: string): Promise<ContainerSpec> {
  const spec = await start(lab, `sh -c 'trap "${last}" TERM; echo up; ${LOOP}'; true`);
  await until("it is up", () => output(spec, "stdout") === "up\n");
  return spec;
}

export const graceChecks: Checks = {
  "a terminating container waits for its last process, and reports its command's status": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await serverBehindShell(lab, "sleep 0.3; echo drained; exit 0");
      const { containerId } = spec;
      assert.ok((await lab.containerizer.terminate(containerId)).ok);
      assert.deepEqual(await within(10_000, lab.containerizer.wait(containerId)), ended);
      assert.equal(output(spec, "stdout"), "up\ndrained\n");
      const late = await lab.containerizer.terminate(containerId);
      assert.deepEqual(late, { ok: false, error: { code: "CONTAINER_NOT_RUNNING", containerId } });
    }),

  "an orphan that exits is reaped while other processes are in their grace period": (kind) =>
    inLab(kind, async (lab) => {
      const orphan = "(setsid sh -c 'echo $$ >pid; exec sleep 0.4' &)";
      const last = "while kill -0 $(cat pid) 2>/dev/null; do sleep 0.02; done; echo gone; exit";
      const spec = await start(
        lab,
        `${orphan}; sh -c 'trap "${last}" TERM; echo up; ${LOOP}'; true`,
      );
      await until("it is up", () => output(spec, "stdout") === "up\n");
      assert.ok((await lab.containerizer.terminate(spec.containerId)).ok);
      await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.equal(output(spec, "stdout"), "up\ngone\n");
    }),

  "a container that ignores the signal is destroyed, and reports its command's status": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const spec = await serverBehindShell(lab, `setsid sleep ${seconds}`);
      const { containerId } = spec;
      assert.ok((await lab.containerizer.terminate(containerId)).ok);
      await until("it goes on", () => processesWith(seconds).length === 1);
      assert.ok((await lab.containerizer.usage(containerId)).ok, "it is not over");
      await within(5_000, lab.containerizer.destroy(containerId));
      assert.deepEqual(await lab.containerizer.wait(containerId), ended);
      assert.deepEqual(processesWith(seconds), []);
    }),

  "a restarted agent recovers a terminating container, and also gives it time": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await serverBehindShell(
        lab,
        "echo told; while [ ! -e go ]; do sleep 0.02; done; echo drained; exit 0",
      );
      const { containerId, sandboxDirectory } = spec;
      assert.ok((await lab.containerizer.terminate(containerId)).ok);
      await until("it was told", () => output(spec, "stdout").includes("told"));
      const next = lab.create(lab.options);
      const { containers } = await within(5_000, next.recover([{ containerId }]));
      assert.equal(containers[0]?.state, "RUNNING");
      writeFileSync(`${sandboxDirectory}/go`, "");
      assert.deepEqual(await within(10_000, next.wait(containerId)), ended);
      assert.match(output(spec, "stdout"), /drained\n$/);
    }),

  "a command's exit is known while its leftover processes are being ended": (kind) =>
    inLab(kind, async (lab) => {
      const { containerizer } = lab;
      const spec = specOf(lab, "while [ ! -e go ]; do sleep 0.02; done");
      assert.equal(await containerizer.hasEnded(spec.containerId), true, "nobody knows it");
      assert.ok((await containerizer.launch(spec)).ok);
      assert.equal(await containerizer.hasEnded(spec.containerId), false);
      const { containerId: inside, sandboxDirectory } = spec;
      const inner = await start(lab, "sleep 60", { inside, sandboxDirectory });
      letGo(sandboxDirectory);
      await within(10_000, containerizer.wait(inner.containerId));
      assert.equal(await containerizer.hasEnded(inside), true);
    }),
};
