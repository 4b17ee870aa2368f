/** Slurm's commands, used from a shell, on a cluster with two real agents. */
import { afterAll, beforeAll, test, vi } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { endEverything } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";
import { joinSlurmNodes, play, sessionsOf, type Variables } from "./sessions.ts";

// Each session starts many commands and tasks. More at once leave other files without CPU time.
vi.setConfig({ maxConcurrency: 2 });

let variables: Variables = {};

beforeAll(async () => {
  variables = await joinSlurmNodes((await createCluster()).url, 2, [
    "partition:fast;avx512:true;ssd:true",
    "ssd:true",
  ]);
});
afterAll(endEverything);

test.concurrent.for(
  sample(
    10,
    [...sessionsOf("shared"), ...sessionsOf("own")].map((it) => [it.title, it] as const),
  ),
)("%s", async ([, session], { expect }) => {
  expect(await play(session, variables)).toBe(session.output);
});

test("a drain starts a job again elsewhere, even if it exits with 0, unless it has --no-requeue", async ({
  expect,
}) => {
  const commands = `cat >job <<'END'
#!/bin/sh
trap 'exit 0' TERM
echo "start \${SLURM_RESTART_COUNT:-0}"
[ -n "$SLURM_RESTART_COUNT" ] || { sleep 1000 & wait; }
END
for option in --requeue --no-requeue; do
  id=$(sbatch --parsable $option -o out --open-mode=append job)
  soon 'grep -qs start out'
  agent=$(rimrock runs show $id --json | node -p 'JSON.parse(fs.readFileSync(0)).tasks[0].agent.id')
  rimrock agent drain $agent --deadline 1s >said 2>&1
  rimrock runs wait $id >said 2>&1
  echo $(grep start out) $(sacct -n -j $id -o state); rm out
done`;
  // A drained agent would take its node from the other sessions.
  const own = await joinSlurmNodes((await createCluster()).url, 2);
  expect(await play({ commands }, own)).toBe("start 0 start 1 COMPLETED\nstart 0 CANCELLED");
});
