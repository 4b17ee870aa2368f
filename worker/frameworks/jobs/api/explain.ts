/** Adds why a run gets no offer that fits. Each function reads the state before it first awaits. */

import type { JobRun, ListedJob } from "../../../protocol/jobs/answers.ts";
import type { Explainer } from "../../fit/explainer.ts";
import { claimIdOf } from "../core/offers.ts";
import type { JobRow, Run } from "../core/rows.ts";
import type { JobsVisit } from "./asking.ts";
import { listedJob, shownRun } from "./shapes.ts";

/** Nearly every run has started by then. */
const USUAL_WAIT_MS = 1_000;

export async function explainJob(explainer: Explainer<JobsVisit>, job: JobRow): Promise<ListedJob> {
  const state = explainer.context.state();
  const listed = listedJob(state, job);
  return { ...listed, why: await explained(explainer, state.liveRunsOf(job.name)[0], listed.why) };
}

export async function explainRun(explainer: Explainer<JobsVisit>, run: Run): Promise<JobRun> {
  const shown = shownRun(explainer.context.state(), run);
  return { ...shown, why: await explained(explainer, run, shown.why) };
}

async function explained(
  explainer: Explainer<JobsVisit>,
  run: Run | undefined,
  why: string | undefined,
): Promise<string | undefined> {
  if (run?.progress === undefined) return (await ask(explainer, run)) ?? why;
  const instances = explainer.context.state().instancesOf(run);
  const pending = instances.find((it) => it.state === "WAITING" && it.wait.for === "OFFER");
  const reason = await ask(explainer, pending);
  return reason === undefined ? why : `${reason} ${why}`;
}

function ask(
  explainer: Explainer<JobsVisit>,
  run: Run | undefined,
): Promise<string | undefined> | undefined {
  if (run?.state !== "WAITING" || run.wait.for !== "OFFER") return undefined;
  if (explainer.context.nowMs() - run.readyMs < USUAL_WAIT_MS) return undefined;
  return explainer.withHold(claimIdOf(run), explainer.queued(run.wait.needs, run.obstacle));
}
