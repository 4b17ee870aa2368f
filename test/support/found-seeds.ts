/**
 * Every seed that once found a bug, by the test file of its search. `seeds` and `sequences` of
 * `search.ts` add them to the fixed seeds, so CI runs them all.
 *
 * A seed means another case once its generator changes, so each bug also needs a test of its own.
 */
export interface FoundSeed {
  readonly seed: number;
  /** For `sequences`: the RIMROCK_SEARCH of the run that failed, if a shorter one passes. */
  readonly factor?: number;
  readonly bug: string;
}

export const FOUND_SEEDS: Readonly<Record<string, readonly FoundSeed[]>> = {
  "test/agent/api/fuzz.slow.test.ts": [
    { seed: 425242, bug: "LAUNCH_CONTAINER returned 500 for a malformed URI" },
  ],
  "test/e2e/slurm/as-in-slurm.slow.test.ts": [
    { seed: 659863869, bug: "a step was rejected if its tasks did not divide among equal nodes" },
    { seed: 597144140, bug: "srun padded the labels in a node's files for the whole step" },
    { seed: 624494337, bug: "a step with a range of nodes lacked SLURM_NTASKS_PER_NODE" },
    { seed: 624494343, bug: "a step with a range of nodes had it although it did not fit" },
  ],
  "test/core/claim/at-random.slow.test.ts": [
    { seed: 624494324, bug: "a restart ended a gang's turn, and with it its expected start" },
    { seed: 7023, bug: "a client's second claim kept displacing what blocked its first" },
    { seed: 977193105, bug: "a start was shown while a passed client had an offer of the room" },
    { seed: 977195102, bug: "a gang lost its precedence while its offers were unanswered" },
  ],
  "test/core/fair-shares/fair-shares.slow.test.ts": [
    {
      seed: 40305,
      bug: "a contest's winner left no part to a teammate that was between two claims",
    },
    { seed: 41478, bug: "each client of a team passed the other teams after an hour, all at once" },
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
  ],
  "test/core/what-if-history.slow.test.ts": [
    { seed: 163262452, bug: "a what-if changed the next offer of the random policy" },
  ],
  "test/fuzz/fuzz.slow.test.ts": [{ seed: 505203792, bug: "GET /cost sent a Map between objects" }],
  "test/simulator/built-ins.slow.test.ts": [
    { seed: 600009, bug: "an instance waited forever for an agent whose FAILURE was lost" },
    { seed: 600027, bug: "the checker did not count a deleted job's task as an earlier run" },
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
  ],
  "test/simulator/mixed/mixed.slow.test.ts": [
    {
      seed: 297198,
      bug: "the judge counted the update of an instance that had returned above a limit",
    },
    {
      seed: 297594,
      bug: "a hold was delivered while a more urgent claim's move to it was contested",
    },
    { seed: 320033, bug: "a claim with victims showed a start that a reclaiming team could delay" },
    { seed: 324935, bug: "the judge ignored that refused launches count toward the crash limit" },
    { seed: 320197, bug: "a plan counted the room of another claim's victim as free" },
    {
      seed: 289416,
      bug: "the judge assumed that a right to reclaim one instance covered all",
    },
    { seed: 289269, bug: "a contestant took the free room that a claim's victim was to complete" },
    {
      seed: 283243,
      bug: "a person who began to catch up kept a hold that only their own task could complete",
    },
    { seed: 180051, bug: "a drain's plan gave free room to a service that had no quota for it" },
    { seed: 180143, bug: "a swap counted on room that a contest had lent out" },
    { seed: 180330, bug: "a swap freed room for a claim that the passed hold had displaced" },
    { seed: 180750, bug: "a volume was offered without its CPUs, which were then reserved twice" },
    { seed: 181475, bug: "a hold that lost every contest kept a lagging person from any plan" },
    { seed: 180358, bug: "a set evicted spare work in a loop for room that it could not reserve" },
    { seed: 150992, bug: "a waiting update gave away the quota of an instance that crashed" },
    { seed: 151259, bug: "a waiting update gave away kept quota after a reboot" },
    { seed: 153356, bug: "a claim preempted for room that an earlier hold had no quota for" },
    { seed: 154000, bug: "a right against siblings cost a claim the room that it had reclaimed" },
    { seed: 157053, bug: "freed headroom went to a task that was then preempted for it" },
    { seed: 159530, bug: "the judge expected a daemon on CPUs that a guarantee keeps free" },
    { seed: 150392, bug: "the judge counted a lender and its borrower as two instances" },
    { seed: 135553, bug: "the judge expected a closed machine to take work without claims" },
    { seed: 135587, bug: "an update of a service that was down hid it from status" },
    { seed: 135843, bug: "why found no problem in the last seconds of a series of crashes" },
    { seed: 136232, bug: "two teams reclaimed each other's GPU work for its CPUs, in a loop" },
    { seed: 134163, bug: "a notice was withdrawn whenever an earlier claim planned on its room" },
    { seed: 133312, bug: "a claim preempted in a loop while it waited for a victim's quota" },
    { seed: 133441, bug: "a role waited to reclaim anew after its rival was briefly at its due" },
    { seed: 134658, bug: "a service's stuck move kept the room that a guarantee needed closed" },
    { seed: 132040, bug: "a claim did not move to further spare work after its evictions" },
    { seed: 130125, bug: "a claim that caught up avoided its own team's spare work" },
    { seed: 130525, bug: "a hold did not count on quota that its team held on other agents" },
    { seed: 130753, bug: "a machine stayed closed although a gang needed it beside a guarantee" },
    { seed: 130853, bug: "the judge did not let a new claim for GPUs pass during a notice" },
    { seed: 120433, bug: "a job waited for a run's notice, because of a limit for each person" },
    { seed: 120537, bug: "a gang could not pass its team's claim that had a known, late start" },
    { seed: 120816, bug: "the last of several runs had no claim when its victim ended" },
    { seed: 121081, bug: "victims on a small agent used up what a gang was allowed to reclaim" },
    { seed: 121901, bug: "the right to reclaim put a person ahead of a lagging colleague" },
    { seed: 122010, bug: "a person's hold behind another team's never got precedence" },
    { seed: 83252, bug: "a person caught up with a colleague who led only in GPUs" },
    { seed: 9081, bug: "spare work took each CPU that a queue freed, and was evicted again" },
    { seed: 20017, bug: "a person's hold waited for the task that they had just started" },
    { seed: 20034, bug: "a hold waited for endless tasks, while other agents' tasks ended" },
    { seed: 20126, bug: "a claim that a guarantee and a reservation left no room held CPUs" },
    { seed: 21023, bug: "quota for one instance was split between two holds" },
    { seed: 21024, bug: "a person's hold kept returning to agents with endless tasks" },
    { seed: 21128, bug: "a preempted subrole took its room back by the guarantee" },
    { seed: 22003, bug: "a person stopped catching up as soon as their hold had grown" },
    { seed: 24015, bug: "a subrole that reclaimed took back what its sibling had preempted" },
    { seed: 24158, bug: "a claim's own holds changed how many instances it held for, in a loop" },
    { seed: 24249, bug: "a claim that had been served evicted for holds that it then released" },
    { seed: 24363, bug: "a claim that had been served stayed within a guarantee that was used up" },
    { seed: 24444, bug: "spare work was evicted for room that its team's guarantee kept" },
    { seed: 25211, bug: "a subrole that replaced its sibling left quota to the claims it passed" },
    { seed: 25215, bug: "a person stayed exactly two tasks behind a colleague" },
    { seed: 25395, bug: "one lost offer left a person's claim at the back of the queue for good" },
    { seed: 25615, bug: "a service did not preempt behind its team's larger run" },
    { seed: 30012, bug: "two claims of a team split the last of its limit, and neither started" },
    { seed: 40166, bug: "two teams split what a guarantee left, and neither started" },
    {
      seed: 40337,
      bug: "a person's hold waited for another team's tasks instead of a colleague's",
    },
    { seed: 40507, bug: "an instance that had been replaced restarted above its team's limit" },
    { seed: 40725, bug: "a task was preempted for room that a guarantee kept for spare work" },
    {
      seed: 40977,
      bug: "gangs took two notices, because the first waited for another claim's victims",
    },
    { seed: 42086, bug: "a run could not pass a gang that had passed another run itself" },
    {
      seed: 42848,
      bug: "a backfill offer changed its hold's expected start, and was rescinded in a loop",
    },
    { seed: 43514, bug: "a gang did not move to the room of a claim that had reached its limit" },
    { seed: 43741, bug: "a victim's successor kept taking the quota that was freed for a gang" },
    {
      seed: 44161,
      bug: "a subrole did not evict its sibling's spare work behind another team's claim",
    },
    {
      seed: 45235,
      bug: "a service did not preempt, because headroom was promised to its team's stuck run",
    },
    {
      seed: 46817,
      bug: "a subrole passed other teams to replace a sibling that had only a reservation",
    },
    { seed: 52008, bug: "a gang could not pass its client's stuck gang, which had precedence" },
    {
      seed: 53436,
      bug: "a team did not evict its own spare work while its guarantee exceeded the cluster",
    },
    {
      seed: 57490,
      bug: "tasks were preempted for quota in a loop, while the room was still being freed",
    },
    {
      seed: 70527,
      bug: "a gang could not combine free quota with a sibling's kept quota, and evicted in a loop",
    },
    { seed: 71572, bug: "spare work stayed for a guarantee that its team's hold already met" },
    { seed: 82106, bug: "spare work took its room back while another victim was still ending" },
    {
      seed: 82739,
      bug: "a preemptible job got each gap, and lost it at once to a later size of an urgent role",
    },
    {
      seed: 82895,
      bug: "kept room was offered above the limit, and the planner missed that the offer was rescinded",
    },
    {
      seed: 83249,
      bug: "a claim for GPUs behind its urgent sibling kept another team from replacing its own tasks",
    },
    {
      seed: 84881,
      bug: "an offer that was partly within a guarantee counted as free, so spare work ended in vain",
    },
    {
      seed: 85831,
      bug: "a subrole took back what its sibling had preempted, while that also held for more",
    },
    {
      seed: 85436,
      bug: "spare work was evicted for the quota that a restarting service was being offered",
    },
    {
      seed: 86060,
      bug: "a gang waited for ordinary tasks beside a fleet's machine that ran only spare work",
    },
    {
      seed: 86686,
      bug: "spare work was evicted for quota that an urgent sibling's hold then took",
    },
    {
      seed: 89310,
      bug: "a gang waited on an empty cluster, behind its team's run for one busy machine",
    },
    {
      seed: 89567,
      bug: "a preemptible role got the room that was freed just after each urgent launch",
    },
    {
      seed: 89662,
      bug: "a claim gave up its victims' room while it still waited for a time limit",
    },
    {
      seed: 89538,
      bug: "spare work stayed until the notice of the claim's other victim had ended",
    },
    {
      seed: 90741,
      bug: "a run did not preempt where its team's larger run held for further instances",
    },
    {
      seed: 90877,
      bug: "a service preempted a task at each retry, although its launches were refused",
    },
    { seed: 91766, bug: "a gang that could not start took the room that a job had preempted for" },
    {
      seed: 92368,
      bug: "a launch counted twice once a claim outgrew its guarantee, which cost a second notice",
    },
    { seed: 93668, bug: "a confirmed launch left a claim with holds for too few instances" },
    {
      seed: 94027,
      bug: "all that a role won in contests went to the person with the smaller tasks",
    },
    { seed: 94895, bug: "a hold with room lacked the quota that its claim held beside a victim" },
    {
      seed: 94906,
      bug: "two claims each held half of the headroom, and the first did not move to free room",
    },
    { seed: 95617, bug: "a run that had passed a colleague's to preempt once stayed ahead of it" },
    {
      seed: 97575,
      bug: "a claim chose a victim whose room a guarantee would keep, and then no other",
    },
    { seed: 99236, bug: "a service evicted spare work at each refused launch on its kept room" },
    {
      seed: 99713,
      bug: "gangs gave up their victims' room when a later claim of their role preempted too",
    },
    {
      seed: 99937,
      bug: "a subrole that could replace its sibling took back what another team had preempted",
    },
    {
      seed: 100843,
      bug: "the planner looped on a service that fits nowhere and exceeds its team's limit",
    },
    {
      seed: 99986,
      bug: "a hold without quota kept room from later holds, and small tasks took it",
    },
    {
      seed: 102099,
      bug: "a claim kept preempting for quota while it waited for a GPU's time limit",
    },
    {
      seed: 102973,
      bug: "a claim lost the tier of reclaiming, and so the room, when its spare victim ended",
    },
    { seed: 105991, bug: "a start was shown although runs at a person's limit could go first" },
    { seed: 106044, bug: "a gang showed the expected start of the first gang of its size" },
    { seed: 110407, bug: "a start was shown although a guarantee kept the free room" },
    { seed: 110542, bug: "a person who caught up kept waiting for another team's time limit" },
    {
      seed: 112048,
      bug: "the master failed on the precedence of a client that had suppressed offers",
    },
    {
      seed: 112036,
      bug: "a start was shown although a rival was about to fall within its guarantee",
    },
    { seed: 113632, bug: "each small task's end let its successor pass its colleagues to reclaim" },
    { seed: 114632, bug: "a start was shown for a set whose claim was cut to one member" },
    { seed: 118002, bug: "the judge left a person no time to catch up after a late gang" },
    { seed: 118079, bug: "the judge counted on CPUs that were held for a claim for GPUs" },
    { seed: 119241, bug: "a subrole that could replace a sibling passed its own preemptor" },
    { seed: 119760, bug: "the judge counted unreachable instances beside their replacements" },
    { seed: 120169, bug: "a claim passed its own team's holds or another team's, but not both" },
    { seed: 200236, bug: "a service evicted nothing, because only one of two instances would fit" },
    { seed: 200330, bug: "a claim evicted spare work just before it moved to free room" },
    { seed: 203173, bug: "a lost instance was not replaced while a canary awaited promotion" },
    { seed: 206371, bug: "duplicates stayed after a reboot while a canary awaited promotion" },
    { seed: 210695, bug: "the judge took an exit during a notice for the end of a run" },
    { seed: 210568, bug: "a large claim lost contests to tasks that a smaller one then reclaimed" },
    { seed: 214026, bug: "a claim preempted while a contest offered its client enough room" },
    { seed: 214913, bug: "a job preempted for quota that was kept for a service's next instance" },
    {
      seed: 215344,
      bug: "a person reclaimed the room that a colleague's larger task had collected",
    },
    {
      seed: 215671,
      bug: "a service that may not run as its user evicted spare work at each retry",
    },
    { seed: 216267, bug: "a client's first claim could not pass a later one that had passed it" },
    { seed: 216568, bug: "a CPU loan counted as room that another team's guarantee needed" },
    { seed: 218468, bug: "a plan counted another team's idle reservation as free" },
    { seed: 219129, bug: "a claim preempted in a loop for quota that a colleague's catch-up held" },
    { seed: 222423, bug: "a plan counted on an instance that had never worked" },
    { seed: 223463, bug: "batch work on a returning agent took the quota of a crashed service" },
    { seed: 225256, bug: "batch work on a returning agent took the quota of an updated service" },
    { seed: 225284, bug: "the judge kept a service's room although services exceeded the limit" },
    { seed: 224260, bug: "a subrole got room in a loop that its urgent sibling then preempted" },
    { seed: 225055, bug: "a drain's plan counted a hold on the drained agent" },
    { seed: 226158, bug: "a drain's plan counted on room that a guarantee kept free" },
    { seed: 225564, bug: "a replaced instance's room let its service grow on another's quota" },
    { seed: 225849, bug: "a plan did not say that an update stalls above its team's limit" },
    {
      seed: 227053,
      bug: "a claim without quota kept moving to what a lagging person had collected",
    },
    { seed: 229034, bug: "a run did not preempt behind a gang and a run without room" },
    { seed: 232552, bug: "no loan was offered after a restart of the master" },
    { seed: 234210, bug: "a drain's plan counted on room that smaller services split up" },
    { seed: 232647, bug: "the judge gave away the guarantee that is kept for a replacement" },
    { seed: 236042, bug: "a service grew above its limit in the room of a replaced instance" },
    { seed: 237065, bug: "an update gave the room of a replaced instance to a further one" },
    { seed: 218537, bug: "a right to reclaim and a colleague's holds ended each other in a loop" },
    { seed: 239282, bug: "a fleet stopped a machine that its lagging list had never shown" },
    { seed: 239370, bug: "a lagging person found no room behind a hold that lost every contest" },
    { seed: 241264, bug: "a subrole took back the room of its last victim, in a loop" },
    { seed: 241977, bug: "an urgent subrole emptied a hold whose quota was set aside" },
    { seed: 242059, bug: "the order of the queue and a catch-up changed each other without end" },
    { seed: 242193, bug: "the judge objected to the end of a canceled move" },
    { seed: 245173, bug: "a hold without quota kept a victim's room from a teammate that had it" },
    { seed: 247332, bug: "an update's plan omitted what its surge preempts beside holds" },
    {
      seed: 247727,
      bug: "a rescinded offer failed the launch on the delivery beside it, in a loop",
    },
    {
      seed: 250526,
      bug: "a claim with too little quota split the room of each large task that ended",
    },
    { seed: 250935, bug: "the judge overlooked a set's reservation on a returned machine" },
    { seed: 251273, bug: "the judge blamed an update for a later service's victim" },
    { seed: 251797, bug: "two services took each other's place in the queue without end" },
    { seed: 255930, bug: "a replacement and an owed job took each other's place without end" },
    { seed: 252937, bug: "the judge took the victims of late arrivals for a loop" },
    { seed: 253118, bug: "a plan did not count the free CPUs beside GPUs that claims wait for" },
    { seed: 257209, bug: "a claim missed that a guarantee had stopped protecting spare work" },
    { seed: 253329, bug: "a team just below its fair share won contests, and was then preempted" },
    { seed: 258092, bug: "a claim preempted for the quota that its own delivery was about to use" },
    {
      seed: 259339,
      bug: "a run lost its victim's room, and then its person's limit, with another hold",
    },
    { seed: 261128, bug: "a drain's plan let a service preempt before a more urgent one" },
    {
      seed: 264299,
      bug: "a service lost the room of a machine while another instance was restarting",
    },
    {
      seed: 261490,
      bug: "a contest started a service that another team's waiting runs preempted at once",
    },
    { seed: 262211, bug: "the judge took a replacement for healthy during its warm-up" },
    { seed: 265374, bug: "the judge took a late rolling update for a loop of preemptions" },
    { seed: 265680, bug: "a run preempted, and then had to wait behind its person's larger run" },
    {
      seed: 266009,
      bug: "a service took the quota that was delivered for another, which was backing off",
    },
    {
      seed: 266317,
      bug: "a run stopped evicting, because it had declined agents that had just returned",
    },
    {
      seed: 267187,
      bug: "the judge took a service for well that had no instance on a fleet's only machine",
    },
    { seed: 280239, bug: "spare work backfilled the quota for which it had just been evicted" },
    {
      seed: 276277,
      bug: "a service lost the room of a machine while an update stopped another instance",
    },
  ],
  "test/frameworks/runs/workloads.slow.test.ts": [
    { seed: 25, bug: "a gang lost its precedence to its own team's backfill" },
    { seed: 28, bug: "a client's later claim stayed ahead of its first" },
    { seed: 53, bug: "a start was shown although an older precedence could return" },
    { seed: 106, bug: "a start was shown although a claim without room could go first" },
  ],
  "test/simulator/simulator.slow.test.ts": [
    {
      seed: 5053,
      bug: "the checker expected the agent to report a launch that the master dropped",
    },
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
