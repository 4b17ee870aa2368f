/** Containers that run inside another: sessions, checks and nested containers. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { describeTermination } from "../../../../agent/containerizer/containerizer.ts";
import {
  inLab,
  letGo,
  newContainerId,
  output,
  processesWith,
  run,
  specOf,
  start,
  uniqueSleep,
  until,
  within,
} from "../harness.ts";
import type { Checks } from "../suite.ts";

/** Waits for `letGo`. Under Docker, the working directory is the image's, not the sandbox. */
export const UNTIL_GO = 'until [ -e go ] || [ -e "$MESOS_SANDBOX/go" ]; do sleep 0.02; done';

export const insideChecks: Checks = {
  "a nested command's exit is reported like any other": (kind) =>
    inLab(kind, async (lab) => {
      const outer = await start(lab, "sleep 60");
      const { containerId: inside, sandboxDirectory } = outer;
      const code = await run(lab, "exit 143", { inside, sandboxDirectory });
      assert.deepEqual(code.termination, { kind: "EXITED", code: 143, waitStatus: 143 << 8 });
      const signal = await run(lab, "kill -TERM $$", { inside, sandboxDirectory });
      const told = { kind: "SIGNALED", signal: "SIGTERM", waitStatus: 15 };
      assert.deepEqual(signal.termination, told);
      const where = await run(lab, "pwd", { inside, sandboxDirectory });
      assert.match(where.stdout, new RegExp(`${sandboxDirectory}\n$`));
    }),

  "a signal for the main process reaches a nested command": (kind) =>
    inLab(kind, async (lab) => {
      const { containerId: inside, sandboxDirectory } = await start(lab, "sleep 60");
      const script = "trap 'exit 7' USR1; echo up; while :; do sleep 0.05; done";
      const inner = await start(lab, script, { inside, sandboxDirectory });
      const { containerId } = inner;
      await until("it has set its handler", () => output(inner, "stdout").includes("up"));
      assert.ok((await lab.containerizer.kill(containerId, "SIGUSR1", "MAIN")).ok);
      const ended = await within(20_000, lab.containerizer.wait(containerId));
      assert.deepEqual(ended, { kind: "EXITED", code: 7, waitStatus: 7 << 8 });
    }),

  "nothing is started inside a container that is not running": (kind) =>
    inLab(kind, async (lab) => {
      const ended = await start(lab, "true");
      await within(20_000, lab.containerizer.wait(ended.containerId));
      for (const inside of [ended.containerId, newContainerId()]) {
        const launched = await lab.containerizer.launch(specOf(lab, "echo no", { inside }));
        assert.deepEqual(launched, {
          ok: false,
          error: { code: "CONTAINER_NOT_RUNNING", containerId: inside },
        });
      }
    }),

  "nested commands end with their container, daemons included": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const outer = await start(lab, UNTIL_GO);
      const { containerId: inside, sandboxDirectory } = outer;
      const inner = await start(lab, `(setsid sleep ${seconds} &); echo up; sleep ${seconds}`, {
        inside,
        sandboxDirectory,
      });
      await until("both are up", () => processesWith(seconds).length === 2);
      assert.ok(existsSync(sandboxDirectory));
      letGo(sandboxDirectory);
      const ends = [outer, inner].map((spec) => lab.containerizer.wait(spec.containerId));
      const [first, second] = await within(20_000, Promise.all(ends));
      assert.ok(first && second);
      assert.equal(describeTermination(first), "Command exited with status 0");
      assert.equal(describeTermination(second), "Command terminated with signal SIGKILL");
      assert.deepEqual(processesWith(seconds), []);
    }),

  "nested commands do not get their container's signal, but end with it": (kind) =>
    inLab(kind, async (lab) => {
      const outer = await start(lab, `trap "echo told" TERM; ${UNTIL_GO}`);
      const { containerId: inside, sandboxDirectory } = outer;
      const command = 'trap "echo also" TERM; echo up; while :; do sleep 0.02; done';
      const inner = await start(lab, command, { inside, sandboxDirectory });
      const says = (word: string) => () => output(outer, "stdout").includes(word);
      await until("both are up", says("up"));
      assert.ok((await lab.containerizer.kill(inside, "SIGTERM")).ok);
      await until("it was told", says("told"));
      letGo(sandboxDirectory);
      assert.equal((await within(20_000, lab.containerizer.wait(inside))).kind, "EXITED");
      await within(20_000, lab.containerizer.wait(inner.containerId));
      assert.ok(!says("also")());
    }),

  "destroying a nested command does not affect its container": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const outer = await start(lab, `${UNTIL_GO}; exit 4`);
      const { containerId: inside, sandboxDirectory } = outer;
      const inner = await start(lab, `sleep ${seconds}`, { inside, sandboxDirectory });
      await until("it is up", () => processesWith(seconds).length > 0);
      await within(5_000, lab.containerizer.remove(inner.containerId));
      assert.deepEqual(processesWith(seconds), []);
      await run(lab, "true", { inside, sandboxDirectory });
      letGo(sandboxDirectory);
      const end = await within(5_000, lab.containerizer.wait(inside));
      assert.deepEqual(end, { kind: "EXITED", code: 4, waitStatus: 4 << 8 });
    }),

  "nested commands stay nested after an agent restart": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const outer = await start(lab, "sleep 60");
      const { containerId: inside, sandboxDirectory } = outer;
      const inner = await start(lab, `echo up; sleep ${seconds}`, { inside, sandboxDirectory });
      await until("it is up", () => output(outer, "stdout") === "up\n");
      const next = lab.create(lab.options);
      const records = [outer, inner].map(({ containerId }) => ({ containerId }));
      const { containers } = await next.recover(records);
      assert.deepEqual(
        containers.map(({ state }) => state),
        ["RUNNING", "RUNNING"],
      );
      const usage = await next.usage(inner.containerId);
      assert.ok(usage.ok && (usage.value.processes ?? 0) >= 1, JSON.stringify(usage.ok));
      await within(5_000, next.destroy(inside));
      assert.equal((await within(5_000, next.wait(inner.containerId))).kind, "SIGNALED");
      assert.deepEqual(processesWith(seconds), []);
    }),
};
