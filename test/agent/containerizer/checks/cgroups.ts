/** Guarantees that only a containerizer with cgroups gives: enforced limits. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { checkCgroups } from "../../../../agent/containerizer/cgroups/cgroups.ts";
import {
  detectHierarchy,
  directoriesOf,
} from "../../../../agent/containerizer/cgroups/hierarchy.ts";
import { describeTermination } from "../../../../agent/containerizer/containerizer.ts";
import { readProcess } from "../../../../agent/containerizer/supervisor/process-table.ts";
import { err, ok } from "../../../../worker/std/result.ts";
import {
  inLab,
  type Lab,
  MEGABYTE,
  machineDirectoryOf,
  output,
  processesWith,
  run,
  start,
  uniqueSleep,
  until,
  within,
} from "../harness.ts";
import type { Checks } from "../suite.ts";

function cgroupDirectories(lab: Lab, name: string): readonly string[] {
  const hierarchy = detectHierarchy();
  assert.ok(hierarchy.ok);
  return directoriesOf(hierarchy.value, `${lab.options.cgroupRoot}${name}`);
}

const GROW = "x=aaaaaaaaaaaaaaaa; while :; do x=$x$x; done";

/** Removes the directories it is given about once a millisecond, if they are empty. */
const REMOVE_EMPTY = `
  console.log("up");
  setInterval(() => {
    for (const path of process.argv.slice(1)) try { fs.rmdirSync(path); } catch {}
  }, 1);`;

export const cgroupChecks: Checks = {
  "exceeding the memory limit is reported, with the limit in the message": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 24 * MEGABYTE };
      const { termination } = await run(lab, GROW, { limits });
      assert.equal(termination.kind, "LIMITED");
      assert.deepEqual(
        { ...termination, message: "" },
        { kind: "LIMITED", reason: "MEMORY", message: "", waitStatus: 9 },
      );
      assert.match(
        describeTermination(termination),
        /^Memory limit exceeded: limit 24 MB, peak usage 2[34]/,
      );
    }),

  "an OOM kill ends the container, however its command reacts": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 24 * MEGABYTE };
      for (const then of ["exit 9", "exit 0", "sleep 1000"]) {
        const { termination } = await run(lab, `sh -c '${GROW}'; ${then}`, { limits });
        assert.equal(termination.kind, "LIMITED", then);
      }
      const outer = await start(lab, "sleep 1000", { limits });
      const { containerId: inside, sandboxDirectory } = outer;
      await run(lab, `sh -c '${GROW}'; exit 0`, { inside, sandboxDirectory });
      assert.equal((await within(10_000, lab.containerizer.wait(inside))).kind, "LIMITED");
      const free = await run(lab, `sh -c 'kill -9 $$'; exit 9`, { limits });
      assert.equal(free.termination.kind, "EXITED", "a kill by somebody else is no limit");
    }),

  "limits bind root in its own namespaces, whatever it changes in its cgroup": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 24 * MEGABYTE };
      const lift = [
        "mkdir c; mount -t cgroup -o memory none c || mount -t cgroup2 none c",
        "for f in c/memory.memsw.limit_in_bytes c/memory.limit_in_bytes; do echo -1 >$f; done",
        "echo max >c/memory.max; echo lifted",
        GROW,
      ];
      const script = ["exec 2>/dev/null", ...lift].join("\n");
      const ran = await run(lab, `unshare -UrmC sh -c '${script}'`, { limits });
      assert.equal(ran.stdout, "lifted\n", "this machine lets it try");
      assert.equal(ran.termination.kind, "LIMITED");
    }),

  "a running container's memory limit is only raised, so memory in use stays": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 64 * MEGABYTE };
      const fill = "i=0; x=aaaaaaaaaaaaaaaa; while [ $i -lt 20 ]; do x=$x$x; i=$((i+1)); done";
      const spec = await start(lab, `${fill}; echo up; while [ ! -e go ]; do sleep 0.02; done`, {
        limits,
      });
      await until("it has its memory", () => output(spec, "stdout") === "up\n");
      const less = { ...limits, memoryLimitBytes: 8 * MEGABYTE };
      assert.ok((await lab.containerizer.update(spec.containerId, less)).ok);
      const usage = await lab.containerizer.usage(spec.containerId);
      assert.ok(usage.ok);
      assert.equal(usage.value.mem_limit_bytes, BigInt(64 * MEGABYTE));
      writeFileSync(`${spec.sandboxDirectory}/go`, "");
      const end = await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(end, { kind: "EXITED", code: 0, waitStatus: 0 });
    }),

  "all containers together have the weight of the CPUs that the agent offers": (kind) =>
    inLab(kind, async (lab) => {
      const containerizer = lab.create({ ...lab.options, offeredCpus: 8_000 });
      await containerizer.recover([]);
      await start({ ...lab, containerizer }, "sleep 1000");
      const weights = cgroupDirectories(lab, "")
        .flatMap((directory) => [`${directory}/cpu.shares`, `${directory}/cpu.weight`])
        .flatMap((path) => (existsSync(path) ? readFileSync(path, "utf8") : []));
      assert.match(weights.join(""), /^(8192|800)\n$/);
    }),

  "a container is runnable while it computes, and not while it sleeps": (kind) =>
    inLab(kind, async (lab) => {
      const busy = await start(lab, "while :; do :; done", {
        limits: { cpusRequest: 100, cpusLimit: 100 },
      });
      const asleep = await start(lab, "sleep 1000");
      const look = () =>
        Promise.all([busy, asleep].map((it) => lab.containerizer.isRunnable?.(it.containerId)));
      // Both are runnable while they start.
      let seen = await look();
      for (let left = 300; left > 0 && seen.join() !== "true,false"; left--) {
        await sleep(100);
        seen = await look();
      }
      assert.deepEqual(seen, [true, false]);
    }),

  "the cpu cap holds, and can be raised while it runs": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 100, cpusLimit: 200 };
      const spec = await start(lab, "echo up; while :; do :; done & while :; do :; done", {
        limits,
      });
      await until("the command prints", () => output(spec, "stdout") !== "");
      const rate = async (ms: number): Promise<number> => {
        const before = await lab.containerizer.usage(spec.containerId);
        await sleep(ms);
        const after = await lab.containerizer.usage(spec.containerId);
        assert.ok(before.ok && after.ok);
        const seconds = (usage: typeof after.value): number =>
          (usage.cpus_user_time_secs ?? 0) + (usage.cpus_system_time_secs ?? 0);
        const spent = seconds(after.value) - seconds(before.value);
        return spent / (after.value.timestamp - before.value.timestamp);
      };
      // On a busy machine, the container may get less than its cap for a while.
      for (let left = 600; left > 0; left--) {
        await sleep(200);
        const usage = await lab.containerizer.usage(spec.containerId);
        if (usage.ok && (usage.value.cpus_nr_throttled ?? 0) > 0) break;
      }
      const capped = await rate(1_500);
      // Only the upper bound is guaranteed: the machine may be busy.
      assert.ok(capped > 0.02 && capped < 0.3, `rate ${capped}`);
      const usage = await lab.containerizer.usage(spec.containerId);
      assert.ok(usage.ok && (usage.value.cpus_nr_throttled ?? 0) > 0);
      assert.equal(usage.value.cpus_limit, 0.2);
      assert.ok((await lab.containerizer.update(spec.containerId, { cpusRequest: 100 })).ok);
      // It is no longer throttled, but its speed depends on the machine's load.
      const freed = await lab.containerizer.usage(spec.containerId);
      await sleep(500);
      const later = await lab.containerizer.usage(spec.containerId);
      assert.ok(freed.ok && later.ok);
      assert.equal(later.value.cpus_limit, undefined);
      assert.equal(later.value.cpus_nr_throttled, freed.value.cpus_nr_throttled);
    }),

  "the process count never exceeds the pids limit": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, pidsLimit: 10 };
      const spec = await start(lab, "while :; do sleep 100 & done", { limits });
      // The shell writes its error in several pieces.
      await until("the limit is met", () => output(spec, "stderr").includes("\n"));
      const usage = await lab.containerizer.usage(spec.containerId);
      // A shell that cannot fork may already have ended, and with it the container.
      if (usage.ok)
        assert.ok((usage.value.threads ?? 99) <= 10, `${usage.value.threads} processes`);
      assert.match(output(spec, "stderr"), /fork/i);
    }),

  "a fork bomb is destroyed": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 100, cpusLimit: 500, pidsLimit: 200 };
      const bomb = "b() { b & b; }; while :; do b 2>/dev/null; done";
      const spec = await start(
        lab,
        `(trap '' TERM; ${bomb}) 2>/dev/null & (${bomb}) 2>/dev/null; sleep 100`,
        { limits },
      );
      await sleep(300);
      await within(10_000, lab.containerizer.destroy(spec.containerId));
      for (const directory of cgroupDirectories(lab, `/${spec.containerId}`))
        assert.ok(!existsSync(directory));
    }),

  "the memory limit can be raised while it runs": (kind) =>
    inLab(kind, async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 16 * MEGABYTE };
      const grow = "i=0; x=aaaaaaaaaaaaaaaa; while [ $i -lt 20 ]; do x=$x$x; i=$((i+1)); done";
      const command = `echo up; while [ ! -e go ]; do sleep 0.02; done; ${grow}; echo "\${#x}"`;
      const [raised, kept] = [
        await start(lab, command, { limits }),
        await start(lab, command, { limits }),
      ];
      const more = { ...limits, memoryLimitBytes: 128 * MEGABYTE };
      assert.ok((await lab.containerizer.update(raised.containerId, more)).ok);
      const usage = await lab.containerizer.usage(raised.containerId);
      assert.ok(usage.ok);
      assert.equal(usage.value.mem_limit_bytes, BigInt(128 * MEGABYTE));
      for (const spec of [raised, kept]) writeFileSync(`${spec.sandboxDirectory}/go`, "");
      const ends = [raised, kept].map((spec) => lab.containerizer.wait(spec.containerId));
      const [first, second] = await within(20_000, Promise.all(ends));
      assert.deepEqual(first, { kind: "EXITED", code: 0, waitStatus: 0 });
      assert.equal(output(raised, "stdout"), `up\n${16 * MEGABYTE}\n`);
      assert.equal(second?.kind, "LIMITED");
    }),

  "an exit is reported even if an outside process keeps the pid namespace alive": (kind) =>
    inLab(kind, async (lab) => {
      const seconds = uniqueSleep();
      const outer = await start(lab, "while [ ! -e go ]; do sleep 0.02; done; exit 4");
      const { containerId: inside, sandboxDirectory } = outer;
      await start(lab, `exec sleep ${seconds}`, { inside, sandboxDirectory });
      await until("it is up", () => processesWith(seconds).length === 1);
      const [command = 0] = processesWith(seconds);
      // Its parent is outside the namespace, and stops reaping children here.
      const parent = readProcess(command)?.parentPid ?? 0;
      process.kill(parent, "SIGSTOP");
      writeFileSync(`${sandboxDirectory}/go`, "");
      const end = await within(10_000, lab.containerizer.wait(inside));
      assert.deepEqual(end, { kind: "EXITED", code: 4, waitStatus: 4 << 8 });
    }),

  "the command is in its cgroup, its supervisor is not": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await start(
        lab,
        "cat /proc/$PPID/cgroup >outer; cat /proc/self/cgroup; sleep 60",
      );
      const { containerId } = spec;
      await until("the command prints", () => output(spec, "stdout") !== "");
      assert.match(output(spec, "stdout"), new RegExp(`/${containerId}(?:/\\.tasks)?\n`));
      const outer = readFileSync(`${spec.sandboxDirectory}/outer`, "utf8");
      assert.ok(outer !== "" && !outer.includes(containerId), outer);
    }),

  "the cgroups are gone with the last container, empty parents too": (kind) =>
    inLab(kind, async (lab) => {
      await run(lab, "true");
      for (const directory of cgroupDirectories(lab, ""))
        assert.ok(!existsSync(directory), directory);
    }),

  "a cgroup gets its limits while another agent removes the empty parent": (kind) =>
    inLab(kind, async (lab) => {
      const other = spawn(process.execPath, ["-e", REMOVE_EMPTY, ...cgroupDirectories(lab, "")]);
      const exited = once(other, "exit");
      try {
        await within(30_000, once(other.stdout, "data"));
        for (let round = 0; round < 100; round++) {
          assert.deepEqual(await checkCgroups(lab.options.cgroupRoot), ok(undefined));
        }
      } finally {
        other.kill("SIGKILL");
        await exited;
      }
    }),

  "check says that the cgroup file system is read-only": (kind) =>
    inLab(kind, async (lab) => {
      const root = machineDirectoryOf(lab.directory);
      mkdirSync(root);
      execFileSync("mount", ["-t", "tmpfs", "-o", "ro", "none", root]);
      try {
        const mountinfo = `33 25 0:28 / ${root} ro - cgroup cgroup rw,cpu,cpuacct,memory,pids,freezer`;
        // The pid alone would be the same for agents in different containers.
        const trial = `check-${statSync("/proc/self/ns/pid").ino}-${process.pid}`;
        const why = `The cgroup file system is mounted read-only (${root}/rimrock/${trial})`;
        assert.deepEqual(await checkCgroups("rimrock", mountinfo), err({ why }));
      } finally {
        execFileSync("umount", [root]);
      }
    }),

  "check names what is missing in one sentence": async () => {
    const none = await checkCgroups("rimrock-test", "21 1 0:20 / /proc rw - proc proc rw\n");
    assert.deepEqual(none, {
      ok: false,
      error: { why: "No cgroup file system is mounted; mount cgroup2 at /sys/fs/cgroup" },
    });
    const partial = "33 25 0:28 / /nowhere/cpu rw - cgroup cgroup rw,cpu,cpuacct\n";
    const some = await checkCgroups("rimrock-test", partial);
    assert.ok(!some.ok);
    assert.match(some.error.why, /these v1 controllers are missing: memory, pids, freezer$/);
    const name = await checkCgroups("../up");
    assert.ok(!name.ok);
    assert.match(name.error.why, /'..\/up' is not a valid cgroup name/);
  },
};
