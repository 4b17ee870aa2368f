/** Adds what only the master knows: why a run gets no offer that fits. */

import type { JobRun, ListedJob } from "../../../protocol/jobs/answers.ts";
import { whyWaiting } from "../../fit.ts";
import type { JobRow, Run } from "../core/rows.ts";
import type { JobsVisit } from "./asking.ts";
import { listedJob, shownRun } from "./shapes.ts";

/** Each question makes the master look at every agent. */
const QUESTIONS_MAX = 5;
/** Nearly every run has started by then. */
const USUAL_WAIT_MS = 1_000;

/** Lasts for one request. Its methods read the state before they first await. */
export class Explainer {
  readonly #visit: JobsVisit;
  readonly #answers = new Map<string, Promise<string>>();

  constructor(visit: JobsVisit) {
    this.#visit = visit;
  }

  async job(job: JobRow): Promise<ListedJob> {
    const state = this.#visit.state();
    const listed = listedJob(state, job);
    return { ...listed, why: (await this.#ask(state.liveRunsOf(job.name)[0])) ?? listed.why };
  }

  async run(run: Run): Promise<JobRun> {
    const shown = shownRun(this.#visit.state(), run);
    return { ...shown, why: (await this.#ask(run)) ?? shown.why };
  }

  #ask(run: Run | undefined): Promise<string> | undefined {
    if (run?.state !== "WAITING" || run.wait.for !== "OFFER") return undefined;
    if (this.#visit.nowMs() - run.readyMs < USUAL_WAIT_MS) return undefined;
    const question = { needs: run.wait.needs, obstacle: run.obstacle };
    const key = JSON.stringify(question);
    if (!this.#answers.has(key) && this.#answers.size < QUESTIONS_MAX)
      this.#answers.set(key, whyWaiting(this.#visit, question));
    return this.#answers.get(key);
  }
}
