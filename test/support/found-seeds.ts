/**
 * Every seed that once found a bug, by the test file of its search. `seeds` and `sequences` of
 * `search.ts` add them to the fixed seeds, so CI runs them all.
 *
 * A seed means another case once its generator changes, so each bug also needs a test of its own.
 */
import { MIXED_SEEDS } from "../simulator/mixed/found-seeds.ts";

export interface FoundSeed {
  readonly seed: number;
  /** For `sequences`: the RIMROCK_SEARCH of the run that failed, if a shorter one passes. */
  readonly factor?: number;
  readonly bug: string;
}

export const FOUND_SEEDS: Readonly<Record<string, readonly FoundSeed[]>> = {
  "test/agent/api/fuzz.slow.test.ts": [
    { seed: 425242, bug: "LAUNCH_CONTAINER returned 500 for a malformed URI" },
    { seed: 544303501, factor: 26, bug: "a connection hung after an error early in a long body" },
    { seed: 545995901, factor: 3, bug: "the test did not expect the 500 of a failed fetch" },
  ],
  "test/e2e/slurm/as-in-slurm.slow.test.ts": [
    { seed: 659863869, bug: "a step was rejected if its tasks did not divide among equal nodes" },
    { seed: 597144140, bug: "srun padded the labels in a node's files for the whole step" },
    { seed: 624494337, bug: "a step with a range of nodes lacked SLURM_NTASKS_PER_NODE" },
    { seed: 624494343, bug: "a step with a range of nodes had it although it did not fit" },
    { seed: 181956777, bug: "the comparison let Slurm spread an array's last task over two nodes" },
    { seed: 488511365, bug: "the comparison ignored that --exclude can leave a range one node" },
    { seed: 505811736, bug: "the comparison let Slurm exceed --ntasks-per-node on that one node" },
    { seed: 545986907, bug: "--nodelist did not raise the lower end of a step's range of nodes" },
    { seed: 583005420, bug: "an array that needed several nodes of a range was not told why" },
  ],
  "test/core/agent/crash.slow.test.ts": [
    { seed: 584841728, bug: "the checker took a repeated launch for one that came with its kill" },
  ],
  "test/core/allocator/same-as-reference.test.ts": [
    { seed: 428616127, bug: "lent room that an offer had freed was not offered" },
  ],
  "test/core/claim/at-random.slow.test.ts": [
    { seed: 624494324, bug: "a restart ended a gang's turn, and with it its expected start" },
    { seed: 578785728, bug: "a contest's unanswered offer cost a gang its expected start" },
    { seed: 7023, bug: "a client's second claim kept displacing what blocked its first" },
    { seed: 977193105, bug: "a start was shown while a passed client had an offer of the room" },
    { seed: 977195102, bug: "a gang lost its precedence while its offers were unanswered" },
    {
      seed: 215984866,
      bug: "the test expected a start before an idle team had answered its offer",
    },
    { seed: 215984886, bug: "a claim that became a gang kept its plan for fewer instances" },
    { seed: 500003, bug: "at its quota, a claim gained and lost a hold without end" },
    { seed: 500366, bug: "a move toward spare work dropped a hold, which was then taken again" },
  ],
  "test/core/fair-shares/fair-shares.slow.test.ts": [
    {
      seed: 40305,
      bug: "a contest's winner left no part to a teammate that was between two claims",
    },
    { seed: 41478, bug: "each client of a team passed the other teams after an hour, all at once" },
    { seed: 41420, bug: "a queue of gangs won all the room that a large task had left" },
    {
      seed: 42044,
      bug: "the judge compared a team with a task that the other had not yet got back",
    },
    { seed: 42583, bug: "the judge expected more beside a teammate's memory than DRF gives" },
    { seed: 43487, bug: "the judge's replay gave the share of a gang to smaller tasks" },
    { seed: 41042, bug: "each gang of a queue passed a teammate that had no tasks" },
    { seed: 39501, bug: "a teammate kept winning what a large task collected from another team" },
    { seed: 39947, bug: "each run of a series that caught up held beside its predecessor" },
    {
      seed: 39400,
      bug: "a gang passed a client for good because of an offer that it then declined",
    },
    {
      seed: 32832,
      bug: "a subrole won all of a gang's leftover room, and its sibling reclaimed a part",
    },
    { seed: 38405, bug: "a claim that catches up was cut down to the room of its own task" },
    { seed: 32469, bug: "a subrole stopped whole tasks for the memory that a passed hold had" },
    { seed: 32672, bug: "the judge took one correction after past use had shifted for a loop" },
    { seed: 37010, bug: "a gang that catches up kept waiting for the room of its team's gangs" },
    { seed: 37086, bug: "a gang lost the room of its predecessor, whose members ended in turn" },
    { seed: 37442, bug: "two subroles' large tasks both started, and left another team nothing" },
    { seed: 37289, bug: "a large task waited for its predecessor's room beside a service" },
    { seed: 36500, bug: "the judge shared out the CPUs that a small service keeps" },
    { seed: 758869789, bug: "a claim lost the room that its last victims had freed" },
    { seed: 758869787, bug: "the judge measured spare CPUs too briefly for ties to even out" },
    {
      seed: 34858,
      bug: "a short queue of short tasks never claimed, although far below its share",
    },
    { seed: 35022, bug: "a gang that lagged behind a smaller sibling took another team's room" },
    { seed: 35151, bug: "one framework won all of a large task's room, and others paid for it" },
    { seed: 35355, bug: "the same, when a job won the room" },
    { seed: 35371, bug: "the judge left out placements in which each team has its own agents" },
    { seed: 488511347, bug: "a role reclaimed the part of a queue that was between two claims" },
  ],
  "test/core/what-if-history.slow.test.ts": [
    { seed: 163262452, bug: "a what-if changed the next offer of the random policy" },
  ],
  "test/fuzz/fuzz.slow.test.ts": [{ seed: 505203792, bug: "GET /cost sent a Map between objects" }],
  "test/simulator/built-ins.slow.test.ts": [
    { seed: 600009, bug: "an instance waited forever for an agent whose FAILURE was lost" },
    { seed: 600027, bug: "the checker did not count a deleted job's task as an earlier run" },
    { seed: 541617792, bug: "after a crash of its agent, a new shared volume had no folder" },
    { seed: 578784728, bug: "a deleted service's volume stayed, hidden by a starting task" },
  ],
  "test/simulator/data/compose/compose.slow.test.ts": [
    { seed: 1, bug: "after a folder was renamed, each edit in it was a conflict" },
    { seed: 7, bug: "a detached volume kept a renamed project's plan from naming its data" },
    { seed: 16, bug: "deleting the last configuration file of a folder had no effect" },
    { seed: 29, bug: "a rename failed if the agent had not heard of the new volume yet" },
    { seed: 64, bug: "a plan advised renaming a volume that had been deleted" },
    { seed: 108, bug: "a plan advised renaming a volume that had been renamed again" },
    { seed: 142, bug: "a renamed project's plan omitted a volume that is mounted inside another" },
    { seed: 301, bug: "local data beside a tracked placeholder restarted a service" },
    { seed: 423377852, bug: "after a rename, a deleted file stayed because its folder was empty" },
    { seed: 423377864, bug: "the same after the service was deleted, and its volumes were kept" },
  ],
  "test/simulator/data/data.slow.test.ts": [
    { seed: 84432455, bug: "status omitted a recent deployment that needs an operator" },
    { seed: 8, bug: "a restore did not warn of a machine that became unreachable meanwhile" },
    { seed: 57, bug: "after an import, a launch reused the ID of a task on another agent" },
    { seed: 120, bug: "an orphaned task kept its own instance from starting" },
    { seed: 131, bug: "a member that had not started at the export returned to its old copy" },
    { seed: 204, bug: "a writer started beside a task that was being killed after an import" },
    { seed: 305, bug: "a service started empty before an agent that the export lacked returned" },
    { seed: 569, bug: "a restore replaced a volume that an orphaned task was writing to" },
    { seed: 968, bug: "the same, on an agent that had just been cut off" },
    { seed: 1282, bug: "the checker expected a failed first dump to be recognized" },
    { seed: 1645, bug: "a plan did not mention the orphaned volumes that it would adopt" },
    { seed: 1708, bug: "after an import, a service started on an incomplete copy" },
    { seed: 478272783, bug: "an offer that arrived during a hold counted as refused afterwards" },
  ],
  "test/simulator/mixed/gpu-notices.slow.test.ts": [
    { seed: 584840677, bug: "a claim forgot the longer notice during which its GPUs came free" },
  ],
  "test/simulator/mixed/mixed.slow.test.ts": MIXED_SEEDS,
  "test/frameworks/runs/workloads.slow.test.ts": [
    { seed: 25, bug: "a gang lost its precedence to its own team's backfill" },
    { seed: 28, bug: "a client's later claim stayed ahead of its first" },
    { seed: 53, bug: "a start was shown although an older precedence could return" },
    { seed: 106, bug: "a start was shown although a claim without room could go first" },
    {
      seed: 428616057,
      bug: "a gang lost its precedence to its team's backfill when its holds moved",
    },
  ],
  "test/simulator/simulator.slow.test.ts": [
    {
      seed: 5053,
      bug: "the checker expected the agent to report a launch that the master dropped",
    },
    { seed: 423376848, bug: "the checker took an alert for the return of a removed framework" },
  ],
  "test/simulator/jobs.slow.test.ts": [
    { seed: 7100027, bug: "a reload reordered the runs of a job" },
    { seed: 7100142, bug: "the checker reported a late launch on a machine marked gone" },
  ],
  "test/simulator/services.slow.test.ts": [
    { seed: 979588122, bug: "a version started after the rollback of a step that never ran" },
    { seed: 2, bug: "repeated updates erased an instance's health" },
    { seed: 384198390, bug: "reconciliation reported a task that had ended as running" },
    { seed: 901628479, bug: "the checker misjudged a stop in the step of a rollback" },
  ],
};

export interface OpenSeed extends FoundSeed {
  /** All that its judge reports. */
  readonly failures: readonly string[];
}

/** Seeds whose bugs are not fixed yet. Their tests fail once they pass, or fail differently. */
export const OPEN_SEEDS: Readonly<Record<string, readonly OpenSeed[]>> = {};
