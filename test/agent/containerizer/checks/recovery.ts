/**
 * Containers outlive the agent. The "agent" is a process of its own (`launcher.ts`) that launches
 * and is killed by SIGKILL; the check then recovers in its place.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import {
  type ContainerSpec,
  describeTermination,
} from "../../../../agent/containerizer/containerizer.ts";
import {
  inLab,
  type Lab,
  letGo,
  newContainerId,
  output,
  processesWith,
  SLOWNESS,
  specOf,
  start,
  uniqueSleep,
  until,
  within,
} from "../harness.ts";
import { launcherCommand } from "../launcher-command.ts";
import type { Checks } from "../suite.ts";

/**
 * Launches the commands from another process, and resolves once all have started and that process
 * is killed. `before` runs before the kill.
 */
export async function launchedByAnAgentThatDied(
  lab: Lab,
  commands: readonly string[],
  before: () => Promise<void> = async () => {},
): Promise<readonly ContainerSpec[]> {
  const specs = commands.map((command) => specOf(lab, command));
  const [file, ...argv] = await launcherCommand();
  const agent: ChildProcess = spawn(file, argv, {
    env: {
      ...process.env,
      RIMROCK_LAUNCH: JSON.stringify({ kind: lab.kind, options: lab.options, specs }),
    },
    stdio: ["ignore", "pipe", "pipe"],
  });
  assert.ok(agent.stdout && agent.stderr);
  const complaint = text(agent.stderr);
  const exited = once(agent, "exit");
  const lines = createInterface({ input: agent.stdout })[Symbol.asyncIterator]();
  const first = await within(30_000, lines.next());
  if (first.done) assert.fail(`the agent ended (${await exited}): ${await complaint}`);
  assert.equal(first.value, "launched");
  await before();
  agent.kill("SIGKILL");
  await exited;
  return specs;
}

const records = (specs: readonly ContainerSpec[]) =>
  specs.map(({ containerId }) => ({ containerId }));

/** The record of a start begins with the boot ID and the supervisor's line of `/proc/PID/stat`. */
function hasSupervisor(lab: Lab, { containerId }: ContainerSpec): boolean {
  const record = readFileSync(join(lab.options.runtimeDirectory, `${containerId}.started`), "utf8");
  try {
    // The command line of a zombie is empty.
    return readFileSync(`/proc/${record.split(" ")[1]}/cmdline`).length > 0;
  } catch {
    return false;
  }
}

export const recoveryChecks: Checks = {
  "after an agent crash, running containers are re-attached and exits reported": (kind) =>
    inLab(kind, async (lab) => {
      const pause = "echo up; until [ -e go ]; do sleep 0.02; done";
      const running = [`${pause}; exit 143`, `${pause}; kill -TERM $$`];
      const ended = ["echo up; exit 3", "echo up; kill -KILL $$"];
      const specs = await launchedByAnAgentThatDied(lab, [...running, ...ended]);
      for (const spec of specs) await until("it is up", () => output(spec, "stdout") === "up\n");
      for (const spec of specs.slice(running.length))
        await until("its supervisor has exited", () => !hasSupervisor(lab, spec));

      const next = lab.create(lab.options);
      const recovery = await next.recover(records(specs));
      assert.deepEqual(
        recovery.containers.map(({ state }) => state),
        ["RUNNING", "RUNNING", "ENDED", "ENDED"],
      );
      assert.deepEqual(recovery.orphans, []);
      const startMs = performance.now();
      for (const spec of specs) letGo(spec.sandboxDirectory);
      const ends = await within(
        5_000,
        Promise.all(specs.map((spec) => next.wait(spec.containerId))),
      );
      if (SLOWNESS === 1) {
        assert.ok(performance.now() - startMs < 3_500, "the watch tells, not the slow poll");
      }
      assert.deepEqual(ends, [
        { kind: "EXITED", code: 143, waitStatus: 143 << 8 },
        { kind: "SIGNALED", signal: "SIGTERM", waitStatus: 15 },
        { kind: "EXITED", code: 3, waitStatus: 3 << 8 },
        { kind: "SIGNALED", signal: "SIGKILL", waitStatus: 9 },
      ]);
    }),

  "every later agent reports an exit again, until the container is removed": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await start(lab, "exit 5");
      await lab.containerizer.wait(spec.containerId);
      for (let life = 0; life < 2; life++) {
        const recovery = await lab.create(lab.options).recover(records([spec]));
        const termination = { kind: "EXITED", code: 5, waitStatus: 5 << 8 };
        const { containerId } = spec;
        assert.deepEqual(recovery.containers, [{ containerId, state: "ENDED", termination }]);
      }
    }),

  "a re-attached container can be signalled, measured and destroyed": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const trap = "trap 'echo got it' TERM; echo up";
      const command = `${trap}; (setsid sleep ${seconds} &); while :; do sleep 0.02; done`;
      const specs = await launchedByAnAgentThatDied(lab, [command, command]);
      const [first, second] = specs;
      assert.ok(first && second);
      for (const spec of specs) await until("it is up", () => output(spec, "stdout") !== "");
      await until("both daemons are up", () => processesWith(seconds).length === 2);
      const next = lab.create(lab.options);
      await next.recover(records(specs));
      const usage = await next.usage(first.containerId);
      assert.ok(usage.ok && (usage.value.processes ?? 0) >= 2);
      assert.ok((await next.kill(first.containerId, "SIGTERM")).ok);
      await until("the signal arrived", () => output(first, "stdout").includes("got it"));
      await within(3_000, next.destroy(second.containerId));
      await within(3_000, next.destroy(first.containerId));
      assert.deepEqual(processesWith(seconds), []);
      const termination = await next.wait(second.containerId);
      assert.deepEqual(termination, { kind: "SIGNALED", signal: "SIGKILL", waitStatus: 9 });
    }),

  "orphaned containers are destroyed": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const [spec] = await launchedByAnAgentThatDied(lab, [
        `(setsid sleep ${seconds} &); sleep ${seconds}`,
      ]);
      assert.ok(spec);
      await until("it is up", () => processesWith(seconds).length === 2);
      const recovery = await lab.create(lab.options).recover([]);
      assert.deepEqual(recovery, { containers: [], orphans: [spec.containerId] });
      assert.deepEqual(processesWith(seconds), []);
    }),

  "a container whose pid was reused is lost": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const spec = specOf(lab, "true");
      const bystander = spawn("sleep", [seconds], { stdio: "ignore" });
      await once(bystander, "spawn");
      const stat = readFileSync(`/proc/${bystander.pid}/stat`, "utf8").trim();
      const bootId = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
      const fields = stat.split(" ");
      // The same pid, started a second earlier: simulates pid reuse.
      fields[21] = String(Number(fields[21]) - 100);
      const started = `${bootId} ${fields.join(" ")}\n${bystander.pid}\n`;
      writeFileSync(join(lab.options.runtimeDirectory, `${spec.containerId}.started`), started);
      const recovery = await lab.create(lab.options).recover(records([spec]));
      const [lost] = recovery.containers;
      assert.ok(lost?.state === "ENDED");
      assert.equal(
        describeTermination(lost.termination),
        "The container's supervisor process was killed while the agent was not running",
      );
      assert.deepEqual(processesWith(seconds), [bystander.pid], "the bystander is left alone");
      bystander.kill("SIGKILL");
    }),

  "a record from an earlier boot, an empty record and a missing one each explain the loss": (
    kind,
  ) =>
    inLab(kind, async (lab) => {
      const [rebooted, reserved, absent] = [newContainerId(), newContainerId(), newContainerId()];
      const path = (id: string): string => join(lab.options.runtimeDirectory, `${id}.started`);
      const stat = readFileSync("/proc/self/stat", "utf8").trim();
      writeFileSync(
        path(rebooted),
        `00000000-0000-0000-0000-000000000000 ${stat}\n${process.pid}\n`,
      );
      writeFileSync(path(reserved), "");
      const known = [rebooted, reserved, absent].map((containerId) => ({ containerId }));
      const recovery = await lab.create(lab.options).recover(known);
      const ends = recovery.containers.map((container) =>
        container.state === "ENDED" ? container.termination : undefined,
      );
      assert.deepEqual(ends, [
        { kind: "LOST", message: "The machine was restarted while the container was running" },
        { kind: "NOT_STARTED", message: "The agent exited, before it started the command" },
        {
          kind: "LOST",
          message: `The agent has no record of the container in ${lab.options.runtimeDirectory}`,
          isUntraced: true,
        },
      ]);
    }),

  "unreadable records stop the recovery without marking anything lost": (kind) =>
    inLab(kind, async (lab) => {
      const blocked = join(lab.directory, "blocked");
      writeFileSync(blocked, "");
      const next = lab.create({ ...lab.options, runtimeDirectory: blocked });
      await assert.rejects(next.recover([{ containerId: newContainerId() }]), /blocked: EEXIST/);
    }),

  "a half-written exit record does not count as an exit": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await start(lab, "echo up; until [ -e go ]; do sleep 0.02; done; exit 8");
      const record = join(lab.options.runtimeDirectory, `${spec.containerId}.ended`);
      await until("it runs", () => output(spec, "stdout") !== "");
      writeFileSync(record, "ready\n[1] + Done(1)\n14");
      assert.equal(await lab.containerizer.hasEnded(spec.containerId), false);
      // The supervisor's own report must begin a line.
      appendFileSync(record, "\n");
      writeFileSync(join(spec.sandboxDirectory, "go"), "");
      const termination = await within(5_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(termination, { kind: "EXITED", code: 8, waitStatus: 8 << 8 });
    }),
};
