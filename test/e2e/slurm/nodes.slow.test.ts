/** Choosing among partitions and counts of nodes, which needs a cluster that is otherwise idle. */
import { afterAll, expect, test } from "vitest";
import { endEverything } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";
import { joinSlurmNodes, play } from "./sessions.ts";

afterAll(endEverything);

test("a job gets one of its partitions, and as many nodes of its range as are free", async () => {
  const attributes = ["partition:p;x:true", "partition:q;y:true", "partition:q"];
  const variables = await joinSlurmNodes((await createCluster()).url, 3, attributes);
  const commands = `show() {
  run "$@" -o out --wrap 'echo $SLURM_JOB_PARTITION $SLURM_TASKS_PER_NODE' >id; cat out
}
show -N1-9
show -N1-9 --use-min-nodes
show -p p,q -N2
show -C 'x|y' -N1-3 --exclusive -c2
busy=$(sbatch --parsable -p q -N2 --exclusive --wrap 'touch up; exec sleep 600'); soon '[ -e up ]'
show -N1-9
show -p q,p
sacct -nXP -j $(cat id) -o partition; sacct -nXP -j $(cat id) -r q
first=$(sbatch --parsable -p q,p --exclusive --wrap 'touch first; exec sleep 600'); soon '[ -e first ]'
second=$(sbatch --parsable -p q,p --exclusive --wrap true)
soon '[ "$(squeue -h -j $first -o %t)" = R ]'
squeue -h -j $first,$second -o '%t %P'; squeue -h -j $first,$second -p q -o '%t in q'
scancel -p q $first; squeue -h -j $first -o %t
scancel -p p $second 2>&1 | cut -d, -f2-; scancel $second
scancel -p p $first; soon '[ -z "$(squeue -h -t R -p p)" ]'
scancel $busy; show -p p,q -x n0
sbatch -p p,q -N3 --wrap true 2>&1 | cut -d. -f1`;
  expect((await play({ commands }, variables)).split("\n")).toEqual([
    ...["all 1(x3)", "all 1", "q 1(x2)", "all 4(x2)", "all 1", "p 1"],
    ...["p", "PD q,p", "R p", "PD in q", "R", " which may run in any of q,p", "q 1"],
    "sbatch: error: Requested node configuration is not available",
  ]);
});
