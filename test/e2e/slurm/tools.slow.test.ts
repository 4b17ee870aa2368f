/** Unmodified programs: the examples of tools that submit through Slurm's commands, and MPI. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { endEverything, newFolder, ROOT, startProcess, succeed } from "../harness.ts";
import { blocksOf } from "../page.ts";
import { createCluster } from "../shared-cluster.ts";
import { joinSlurmNodes, play, type Variables } from "./sessions.ts";

const tools = requirement("slurm-clients");
const mpi = requirement("mpi");
let env: Variables = {};

beforeAll(async () => {
  const variables = await joinSlurmNodes((await createCluster()).url, 2);
  const PATH = `${process.env.RIMROCK_SLURM_CLIENTS}/bin:${variables.PATH}`;
  // Snakemake caches in the home directory.
  env = { ...variables, PATH, HOME: newFolder() };
});
afterAll(endEverything);

describe.skipIf(mpi.missing)(mpi.title("mpirun starts a rank for each task"), () => {
  test.for(["openmpi 1", "openmpi 2", "mpich 1", "mpich 2"])("%s", async (text, { expect }) => {
    const [name, nodes] = text.split(" ");
    const commands = `mpicc.${name} -o sum '${ROOT}test/e2e/tasks/allreduce.c'
      export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 PATH=$PWD:$PATH
      run -N${nodes} -n3 -c2 -t1 -o out --wrap 'mpirun.${name} sum' >id; sed "s#$PWD#here#" out | sort`;
    const members = nodes === "1" ? ["(null)", "(null)", "(null)"] : [0, 0, 1];
    expect((await play({ commands }, env)).split("\n")).toEqual(
      members.map((member, rank) => `rank ${rank} of 3: sum 6 on member ${member} in here`),
    );
  });
});

describe.skipIf(tools.missing)(tools.title("the example"), () => {
  test.concurrent.for(["submitit", "dask-jobqueue", "snakemake"])(
    "%s prints what its README says",
    async (name, { expect }) => {
      const page = `docs/examples/${name}/README.md`;
      const cwd = newFolder();
      cpSync(join(ROOT, "docs/examples", name), cwd, { recursive: true });
      const shell = startProcess("sh", ["-ec", blocksOf(page, "sh").join("")], { cwd, env });
      await succeed(shell);
      expect(shell.out.join("\n")).toBe(blocksOf(page, "text").join("").trimEnd());
    },
  );
});
