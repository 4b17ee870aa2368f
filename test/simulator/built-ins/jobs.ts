/** The checker of jobs on simulated machines. */
import { checkInvariants } from "../../../worker/frameworks/jobs/core/invariants.ts";
import type { JobsKinds } from "../../../worker/frameworks/jobs/core/kinds.ts";
import type { LiveRun } from "../../../worker/frameworks/jobs/core/rows.ts";
import { liveTaskOf } from "../../../worker/frameworks/jobs/core/state.ts";
import type { Execution } from "../../frameworks/jobs/checker/evidence.ts";
import { type Plan, randomPlans } from "../../frameworks/jobs/checker/plans.ts";
import { type Site, Users } from "../../frameworks/jobs/checker/users.ts";
import { verdictOf } from "../../frameworks/jobs/checker/verdict.ts";
import { isTimed } from "../options.ts";
import { Violation, type World } from "../world.ts";
import { commandOf, type Process } from "./process.ts";
import type { Stage, Step, Workload } from "./workload.ts";

const RUNS_MS = [10, 10, 500, 2_000, 2_000, 7_000, 25_000];
/** A task costs as much as dozens of due times, so those of jobs for every second are long. */
const DENSE_RUNS_MS = [300_000, 450_000];
const BETWEEN_OUTAGES_MS = 10_000;

export class JobsWorkload implements Workload<JobsKinds> {
  readonly checkState = checkInvariants;
  /** The live runs that must not wait for their machine, with its id, by key. */
  readonly #impatient = new Map<string, string>();
  readonly #stage: Stage;
  readonly #users: Users;
  readonly #processes: Process[] = [];
  #phase: "NEW" | "WORKING" | "SETTLING" | "JUDGED" = "NEW";

  constructor(stage: Stage) {
    const { world, client } = stage;
    const site: Site = {
      client,
      random: world.dice("jobs"),
      cmd: commandOf({ of: "jobs", name: "job", code: 0, termMs: 1_500 }),
      nowMs: () => world.clock.nowMs,
      wait: (ms) => new Promise((resolve) => world.clock.after(ms, resolve)),
    };
    this.#stage = stage;
    this.#users = new Users(site, plansOf(world));
  }

  async act(): Promise<void> {
    const { world, fleet } = this.#stage;
    if (world.fault("machineAbandoned")) fleet.abandon();
    if (world.fault("jobsDown")) this.#beginOutage();
    if (this.#phase !== "NEW") return;
    this.#phase = "WORKING";
    await this.#users.workUntil(world.startMs + world.options.busyMs);
    this.#phase = "SETTLING";
  }

  started(process: Process): void {
    const { world, fleet } = this.#stage;
    if (this.#phase === "JUDGED" && fleet.agents.has(process.agent))
      throw new Violation(`${process.taskId} starts after all runs have ended`);
    this.#processes.push(process);
    const isDense = process.variable("CHRONOS_JOB_NAME")?.startsWith("dense");
    // After the faults, backlogs drain quickly.
    const runMs = world.faultsOn ? world.pick("job", isDense ? DENSE_RUNS_MS : RUNS_MS) : 10;
    const code = world.faultsOn ? world.pick("job", [0, 0, 0, 0, 3, 7]) : 0;
    world.clock.after(runMs, () => process.exit(code));
  }

  stepped({ changes }: Step<JobsKinds>): void {
    for (const { table, key, after } of changes) {
      if (table !== "run") continue;
      const run = after as LiveRun | undefined;
      const task = liveTaskOf(run);
      if (task && run?.state === "RUNNING" && (run.timeLimitMs || run.stop?.cause === "REPLACED"))
        this.#impatient.set(key, task.site.agentId);
      else this.#impatient.delete(key);
    }
  }

  unrecovered(): string | undefined {
    const [key] = [...this.#impatient].find(([, agentId]) => !this.#stage.fleet.has(agentId)) ?? [];
    return key && `the run ${key} waits for a dead machine`;
  }

  async unsettled(): Promise<string | undefined> {
    const { world, fleet } = this.#stage;
    if (this.#phase === "WORKING") return "the users of jobs have not finished";
    const [running] = fleet.processes().filter(({ behaviour }) => behaviour.of === "jobs");
    const problem = running ? `${running.taskId} runs` : await this.#users.unsettled();
    if (problem !== undefined || this.#phase === "JUDGED") return problem;
    this.#phase = "JUDGED";
    const evidence = await this.#users.evidence(
      this.#processes.map((each) => this.#executionOf(each)),
    );
    const { dueTimes, problems } = verdictOf(
      evidence.map((job) => ({ ...job, drainedAgents: fleet.drained })),
      { hadFaults: !isTimed(world.options) },
    );
    if (problems.length > 0) throw new Violation(problems[0]);
    world.dueTimes = dueTimes;
    return undefined;
  }

  clear(): Promise<void> {
    return this.#users.deleteAll();
  }

  #beginOutage(): void {
    const { world, plane } = this.#stage;
    const object = plane.framework("jobs");
    if (world.clock.nowMs < object.downUntilMs + BETWEEN_OUTAGES_MS) return;
    const forMs = world.between("outage", 2_000, 110_000);
    world.trace("jobs", () => `is down for ${forMs} ms`);
    object.downUntilMs = world.clock.nowMs + forMs;
    object.evict();
  }

  #executionOf(process: Process): Execution {
    const { task, taskId, startedMs, endedMs = Infinity, exitCode, agent } = process;
    return {
      job: process.variable("CHRONOS_JOB_NAME") ?? "",
      dueMs: Number(process.variable("CHRONOS_JOB_RUN_TIME")),
      taskId,
      startedMs,
      endedMs,
      exitCode,
      mayBeLost: agent.lostPowerMs >= startedMs,
      goneMs: this.#stage.fleet.goneMs.get(task.agent_id.value),
    };
  }
}

function plansOf(world: World): readonly Plan[] {
  const plans = (prefix: string, length: number) =>
    randomPlans(
      world.dice("jobs"),
      Array.from({ length }, (_, at) => prefix + String(at).padStart(2, "0")),
      world.startMs,
    );
  const dense = plans("dense", world.options.denseJobs).map(
    (plan): Plan => ({
      ...plan,
      parents: undefined,
      stepsSeconds: [1],
      overlap: "skip",
      missed: plan.missed === "none" ? "none" : "latest",
      timeLimitSeconds: undefined,
      pauseAfterFailures: undefined,
    }),
  );
  return [...plans("job", world.between("jobs", 3, 6)), ...dense];
}
