/** What a job gets of its machine under cgroups: memory, CPUs and its group. */
import { chmodSync } from "node:fs";
import { availableParallelism } from "node:os";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { chooseCpus } from "../../../agent/host/launch/slurm-job.ts";
import { requirement } from "../../support/require.ts";
import { endEverything, newFolder, says, startAgent, type TestProcess } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";
import { installCommands, play, type Variables } from "./sessions.ts";

const cgroups = requirement("cgroups");
const GREEDY = `perl -e '$x = "x" x 6e8'`;

test("jobs share a CPU only when none is free", () => {
  expect(chooseCpus([0, 2, 1, 3], [], 2)).toEqual([0, 2]);
  expect(chooseCpus([0, 2, 1, 3], [0, 1], 2)).toEqual([2, 3]);
  expect(chooseCpus([0, 1], [0, 1, 0], 1)).toEqual([1]);
  expect(chooseCpus([0, 1], [], 8)).toEqual([0, 1]);
});

describe.skipIf(cgroups.missing)(cgroups.title("a Slurm job"), () => {
  let variables: Variables = {};
  let start: (at: number) => Promise<TestProcess>;
  let first: TestProcess;
  /** A container has a /tmp of its own. */
  const shell = (commands: string) => play({ commands: `cd $SHARED\n${commands}` }, variables);

  beforeAll(async () => {
    const { url } = await createCluster();
    const folders = [0, 1, 2].map(() => newFolder("/var/tmp"));
    for (const folder of folders) chmodSync(folder, 0o755);
    start = async (at) => {
      const resources = `cpus:2;mem:4096;ports:[${22_200 + 100 * at}-${22_299 + 100 * at}]`;
      const flags = [
        "--containerizer",
        "cgroups",
        "--hostname",
        `n${at}`,
        "--resources",
        resources,
      ];
      const agent = startAgent(url, folders[at] ?? "", flags);
      await says(agent, /registered as/);
      return agent;
    };
    [first] = await Promise.all([start(0), start(1)]);
    variables = { ...(await installCommands(url)), SHARED: folders[2] ?? "" };
  });
  afterAll(endEverything);

  test("that runs out of memory says so in its output, on any node", async () => {
    const output = await shell(`cat >greedy <<'END'\n#!/bin/sh\nexec ${GREEDY}\nEND
chmod +x greedy; id=$(run --mem=100 -o out greedy); sed "s/=$id/=ID/" out; sacct -nXP -j $id -o State
run -N2 --mem=100 -o out --wrap 'srun -N1 -r1 ./greedy' >id; echo $?; grep -o 'ran out of memory (oom-kill)' out`);
    expect(output.split("\n")).toEqual([
      "slurmstepd: error: Detected 1 oom-kill event(s) in StepId=ID.batch. The job ran out of memory; ask for more than its 100 MB with --mem.",
      ...["OUT_OF_MEMORY", "137", "ran out of memory (oom-kill)"],
    ]);
  });

  test("keeps its CPU and survives a step without memory, also after its agent restarts", async () => {
    await shell(`cat >job <<'END'
#!/bin/sh
grep Cpus_allowed_list /proc/self/status >first; until [ -e go ]; do sleep 0.1; done
srun --overlap sh -c 'until [ -e over ]; do sleep 0.1; done; sleep 1; echo sibling' &
srun ${GREEDY} 2>/dev/null; echo $?; touch over; wait; echo script $(nproc)
END
sbatch --parsable -w n0 --mem=200 -o out job >id; soon '[ -s first ]'`);
    first.child.kill("SIGKILL");
    await first.ended;
    await start(0);
    const output =
      await shell(`run -w n0 -o second --wrap 'grep Cpus_allowed_list /proc/self/status' >id2
sort -u first second | wc -l; srun --jobid $(cat id) --overlap sh -c 'echo $SLURMD_NODENAME; touch go'
soon 'grep -qs oom-kill out'; head -3 out`);
    const distinct = Math.min(2, availableParallelism());
    expect(output.split("\n")).toEqual([`${distinct}`, "n0", "137", "sibling", "script 1"]);
  });

  test("on two agents of one machine gets different CPUs", async () => {
    const output = await shell(`soon '[ -z "$(squeue -h)" ]'
run -N2 -o out --wrap 'srun grep Cpus_allowed_list /proc/self/status' >id; sort -u out | wc -l`);
    expect(output).toBe(`${Math.min(2, availableParallelism())}`);
  });

  test("has its submitter's primary group on every node, but nobody gets a foreign one", async () => {
    const output =
      await shell(`sg daemon -c 'sbatch -Q --wait -N2 -o out --wrap "id -gn; srun id -gn"'; cat out
rimrock run --user nobody --env RIMROCK_GROUP_ID=0 -- id -g 2>/dev/null`);
    expect(output.split("\n")).toEqual(["daemon", "daemon", "daemon", "65534"]);
  });
});
