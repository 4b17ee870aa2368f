/**
 * Unmodified Open MPI and MPICH across two agents. Each has its own network namespace, joined by a
 * veth pair, and cannot see the other's work directory.
 */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { runsAllCases } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  runningProcesses,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

const ADDRESSES = ["10.77.0.1", "10.77.0.2"] as const;
const MASTER = `http://${ADDRESSES[0]}:5050`;
const RIMROCK = [process.execPath, join(ROOT, "agent/bin/rimrock.mjs")];
const AGENT = [process.execPath, join(ROOT, "agent/bin/rimrock-agent.mjs")];
const RESULTS = [0, 1, 2, 3].map(
  (rank) => `rank ${rank} of 4: sum 10 on member ${rank >> 1} in its sandbox`,
);

const namespaces = requirement("network-namespaces");
const mpi = requirement("mpi");
const recent = runsAllCases ? requirement("recent-mpi") : undefined;
const RECENT = process.env.RIMROCK_RECENT_MPI;

describe.skipIf(namespaces.missing || mpi.missing)(mpi.title(namespaces.title("mpirun")), () => {
  let folder = "";
  /** The processes that keep the namespaces alive. */
  const machines: number[] = [];
  const workOf = (machine: number): string => join(folder, `work-${machine}`);
  const on = (machine: number, ...argv: string[]): TestProcess =>
    startProcess("nsenter", [
      `--target=${machines[machine]}`,
      "--net",
      "--mount",
      "--uts",
      ...argv,
    ]);
  const says = (started: TestProcess, text: string): Promise<boolean> =>
    until(() => textOf(started).includes(text), {
      what: () => `it says '${text}':\n${textOf(started)}`,
      unless: () => started.child.exitCode !== null,
    });

  beforeAll(async () => {
    folder = newFolder();
    chmodSync(folder, 0o755);
    for (const machine of [0, 1]) mkdirSync(workOf(machine));
    for (const machine of [0, 1]) {
      // MPICH finds the network's devices in /sys.
      const mounts = 'mount -t tmpfs none "$0" && mount -t sysfs none /sys';
      const script = `${mounts} && hostname node${machine}.invalid && ip link set lo up && echo up && exec sleep 600`;
      const argv = ["--net", "--mount", "--uts", "sh", "-c", script, workOf(1 - machine)];
      const holder = startProcess("unshare", argv);
      await says(holder, "up");
      machines.push(holder.pid);
    }
    const pair = `ip link add net0 type veth peer name net1 netns ${machines[1]}`;
    await succeed(on(0, "sh", "-c", pair));
    for (const [at, address] of ADDRESSES.entries()) {
      const script = `ip address add ${address}/24 dev net${at} && ip link set net${at} up`;
      await succeed(on(at, "sh", "-c", script));
    }
    const flags = ["--open", "--agents", "0", "--host", "0.0.0.0", "--data", join(folder, "data")];
    const cluster = on(0, ...RIMROCK, "start", ...flags);
    for (const name of ["openmpi", "mpich"])
      execFileSync(`mpicc.${name}`, [
        "-o",
        join(folder, name),
        join(ROOT, "test/e2e/tasks/allreduce.c"),
      ]);
    for (const name of !recent || recent.missing ? [] : ["openmpi", "mpich"]) {
      const paths = [`-I${RECENT}/${name}/include`, `-L${RECENT}/${name}/lib`];
      const library = ["-lmpi", `-Wl,-rpath,${RECENT}/${name}/lib`];
      const source = join(ROOT, "test/e2e/tasks/allreduce.c");
      execFileSync("gcc", ["-o", join(folder, `${name}5`), source, ...paths, ...library]);
    }
    await says(cluster, "Ctrl-C");
    for (const [at, address] of ADDRESSES.entries()) {
      const place = ["--master", MASTER, "--ip", address, "--work-dir", workOf(at)];
      const kind = ["--containerizer", "process", "--resources", "cpus:2;mem:1024"];
      on(at, ...AGENT, ...place, ...kind, "--hostname", `node${at}.invalid`);
    }
  });
  afterAll(endEverything);

  /** Resolves when every rank has printed its result. They then wait for the file `finish`. */
  async function startSum(name: string, ...more: string[]): Promise<TestProcess> {
    const gang = ["--gang", "2", "--launcher", "--cpus", "2", "--name", name, ...more];
    // On one kernel, MPICH would otherwise use shared memory between the namespaces.
    const task = ["--env", "UCX_TLS=tcp,self", "--file", `${join(folder, name)}:sum`];
    const command = ["--", `mpirun.${name}`, "./sum", "finish"];
    const run = on(0, ...RIMROCK, "run", "--master", MASTER, ...gang, ...task, ...command);
    for (const result of RESULTS) await says(run, result);
    return run;
  }

  function sandboxesOn(machine: number): readonly string[] {
    return readdirSync(workOf(machine), { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith("/sum"))
      .map((path) => join(workOf(machine), path, ".."));
  }

  test.each([
    ["openmpi", "root"],
    ["mpich", "nobody"],
  ])("of %s computes the right sum as %s", async (name, user) => {
    const run = await startSum(name, "--user", user);
    for (const sandbox of [0, 1].flatMap(sandboxesOn)) writeFileSync(join(sandbox, "finish"), "");
    expect(await run.ended, textOf(run)).toBe(0);
  });

  if (recent)
    test.skipIf(recent.missing)(recent.title("of Open MPI 5 computes the right sum"), async () => {
      const task = ["--gang", "2", "--launcher", "--cpus", "2", "--file", `${folder}/openmpi5:sum`];
      const command = ["--", `${RECENT}/openmpi/bin/mpirun`, "./sum"];
      const run = on(0, ...RIMROCK, "run", "--master", MASTER, ...task, ...command);
      expect(await run.ended, textOf(run)).toBe(0);
      for (const result of RESULTS) expect(textOf(run)).toContain(result);
    });

  describe("in a Slurm job", () => {
    /** Returns the exit code and the output. `sum` waits until all four ranks have their result. */
    async function job(options: string, command: string): Promise<[number | null, string]> {
      const directory = newFolder();
      const finish = "until [ $(grep -c 'sum 10' out) = 4 ]; do sleep 0.1; done; touch finish";
      const script = `#!/bin/sh\nexport UCX_TLS=tcp,self\n(${finish}) &\n${command}\n`;
      writeFileSync(join(directory, "job"), script);
      const words = [
        ...options.split(" "),
        "--mem=900",
        "-D",
        directory,
        "-o",
        "out",
        `${directory}/job`,
      ];
      const sbatch = ["slurm", "exec", "--master", MASTER, "--", "sbatch", "--wait", ...words];
      const code = await on(0, ...RIMROCK, ...sbatch).ended;
      return [code, readFileSync(join(directory, "out"), "utf8")];
    }
    const expectWorld = ([code, output]: [number | null, string]): void => {
      const ranks = output.match(/^rank \d of 4: sum 10 on member \d/gm)?.sort();
      expect([code, ranks], output).toEqual([0, RESULTS.map((it) => it.split(" in ")[0])]);
    };

    test("srun makes one world of an MPICH program's tasks", async () => {
      expectWorld(await job("-N2 -n4", `srun ${folder}/mpich finish`));
    });

    test("srun fails for a program that needs PMIx, and names the command to use", async () => {
      const [code, output] = await job("-N2 -n4", `srun --mpi=pmix ${folder}/openmpi`);
      expect([code, output]).toEqual([1, expect.stringContaining(`: mpirun ${folder}/openmpi\n`)]);
    });

    test("mpirun fills exclusive nodes, and knows them by Slurm's names", async () => {
      const hosts = "scontrol show hostnames | sed 's/$/ slots=2/' >hosts";
      expectWorld(await job("-N2 --exclusive", `mpirun.openmpi ${folder}/openmpi`));
      expectWorld(
        await job("-N2 -n4", `${hosts}; mpirun.openmpi --hostfile hosts ${folder}/openmpi`),
      );
    });

    if (recent)
      test.skipIf(recent.missing)(recent.title("Open MPI 5 and MPICH 5 do the same"), async () => {
        expectWorld(await job("-N2 -n4", `srun ${folder}/mpich5 finish`));
        expectWorld(
          await job("-N2 --exclusive", `${RECENT}/openmpi/bin/mpirun ${folder}/openmpi5`),
        );
        const [code, output] = await job("-N2 -n4", `srun ${folder}/openmpi5`);
        expect([code, output]).toEqual([
          1,
          expect.stringContaining(`: mpirun ${folder}/openmpi5\n`),
        ]);
      });
  });

  test("ends on every machine when one member is killed", async () => {
    const run = await startSum("openmpi");
    const ofTasks = () =>
      runningProcesses().filter(({ command }) => /^\S*(?:\/sum|orted|mpirun\S*) /.test(command));
    expect(ofTasks().filter(({ command }) => command === "./sum finish")).toHaveLength(4);
    // Only member 0 runs rsh, and the other member has the other work directory.
    const launchers = runningProcesses().filter(({ command }) =>
      /^\S+ \S+main\.mjs /.test(command),
    );
    const home = [0, 1].find((at) =>
      launchers.some(({ command }) => command.includes(workOf(at)) && command.includes(" rsh ")),
    );
    const other = launchers.filter(({ command }) => !command.includes(workOf(home ?? 0)));
    expect(other).toHaveLength(1);
    for (const { pid } of other) process.kill(pid, "SIGKILL");
    expect(await run.ended, textOf(run)).toBeGreaterThan(0);
    await expect.poll(ofTasks).toEqual([]);
  });
});
