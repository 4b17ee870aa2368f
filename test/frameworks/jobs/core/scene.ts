/** The core of jobs in a test cluster, behind a view that passes commands on as they are. */

import { Store } from "../../../../worker/frameworks/host/store.ts";
import { jobsCore } from "../../../../worker/frameworks/jobs/core/core.ts";
import { checkInvariants } from "../../../../worker/frameworks/jobs/core/invariants.ts";
import type { JobsKinds } from "../../../../worker/frameworks/jobs/core/kinds.ts";
import type { Run } from "../../../../worker/frameworks/jobs/core/rows.ts";
import { historyOf } from "../../../../worker/frameworks/jobs/core/selectors.ts";
import { jobs } from "../../../../worker/frameworks/jobs/jobs.ts";
import { parseJob } from "../../../../worker/frameworks/jobs/model/definition.ts";
import { parseTaskId } from "../../../../worker/frameworks/jobs/model/launch.ts";
import { valid } from "../../../../worker/frameworks/route.ts";
import type { JobDefinition } from "../../../../worker/protocol/jobs/job.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../../worker/std/assert.ts";
import { type ClusterOptions, startCluster } from "../../support/cluster.ts";

/** Tests count seconds from this midnight. */
export const START_MS = Date.UTC(2026, 0, 5);
export const at = (seconds: number): number => START_MS + seconds * 1_000;
export const EVERY_10_S = "*/10 * * * * *";

type Fields = Partial<JobDefinition>;

/** Jobs are named `a` unless they say otherwise. */
export async function startScene(definitions: readonly Fields[], options: ClusterOptions = {}) {
  let downUntilMs = 0;
  const alarms: string[] = [];
  const builtIn: typeof jobs = {
    ...jobs,
    serve: async (request, visit) => Response.json(visit.command(JSON.parse(await request.text()))),
    core: {
      ...jobsCore,
      nextDueMs: (state) =>
        cluster.nowMs() < downUntilMs ? downUntilMs : jobsCore.nextDueMs(state),
      step(state, stamped) {
        const outcome = jobsCore.step(state, stamped);
        checkInvariants(state);
        for (const effect of outcome.effects) {
          if (effect.type === "ANNOUNCE" && effect.announcement.type !== "job.saved")
            alarms.push(`${secondsOf(stamped.nowMs)} ${effect.announcement.type}`);
        }
        return outcome;
      },
    },
  };
  const cluster = await startCluster({ nowMs: START_MS, ...options, builtIns: { jobs: builtIn } });
  const started: string[] = [];
  cluster.onLaunch = (task) => {
    const { name, dueMs, attempt } = defined(parseTaskId(task.id), "the task is a job's");
    started.push(`${name} ${secondsOf(dueMs)}${attempt > 0 ? ` #${attempt}` : ""}`);
    task.run();
  };
  const scene = {
    cluster,
    /** Every task that has reached an agent. */
    started,
    alarms,
    /** As loaded from the disk. */
    state: () => jobsCore.load(new Store(cluster.plane.texts("jobs"))),
    /** Returns the refusal, if any. */
    async command(command: JobsKinds["command"], token?: string): Promise<string | undefined> {
      const { error } = (await cluster.request("POST", "/jobs", command, { token })).json;
      return error && `${error.status} ${error.message}`;
    },
    save(all: readonly Fields[], token?: string) {
      const saves = all.map((fields) => ({
        job: valid(parseJob({ name: "a", cmd: "work", ...fields }, cluster.nowMs())),
      }));
      return scene.command({ type: "SAVE_ALL", saves }, token);
    },
    /** Oldest first. */
    history(name = "a"): readonly Run[] {
      const state = scene.state();
      return historyOf(state, state.job(name), { limit: Infinity }).toReversed();
    },
    lines: (name = "a") => scene.history(name).map(lineText).join(", "),
    to: (seconds: number) => cluster.advance(at(seconds) - cluster.nowMs()),
    /** The object handles no timer until then. */
    downTo(seconds: number) {
      downUntilMs = at(seconds);
      cluster.restartFramework("jobs");
      return scene.to(seconds);
    },
    task: (name = "a") =>
      defined(
        cluster.tasks().find(({ id }) => id.includes(`:${name}:`)),
        `${name} runs`,
      ),
    /** Also lets a second pass. */
    end(name = "a", state: mesos.TaskState = "TASK_FINISHED") {
      scene
        .task(name)
        .end(state, state === "TASK_FAILED" ? "Command exited with status 3" : undefined);
      return cluster.advance(1_000);
    },
  };
  const refusal = definitions.length > 0 && (await scene.save(definitions));
  if (refusal) throw new Error(refusal);
  return scene;
}

function secondsOf(ms: number): number {
  return Math.floor((ms - START_MS) / 1_000);
}

function lineText(run: Run): string {
  if (run.state === "WAITING") return `${secondsOf(run.dueMs)} waits:${run.wait.for}`;
  return `${secondsOf(run.dueMs)} ${run.state === "SKIPPED" ? run.reason : run.state}`;
}
