/** Each job has a user who saves, runs, pauses, kills, retries and deletes it, with a diary. */
import type { HistoryPage, JobPage, JobRun } from "../../../../worker/protocol/jobs/answers.ts";
import { defined } from "../../../../worker/std/assert.ts";
import type { Prng } from "../../../../worker/std/prng.ts";
import type { Client } from "../../../simulator/built-ins/client.ts";
import { type Diary, type Execution, type JobEvidence, msOf, NAMING_MS } from "./evidence.ts";
import { type Beat, definitionOf, type Period, type Plan, pick, randomBeat } from "./plans.ts";

/** A simulated cluster or a real one. */
export interface Site {
  readonly client: Client;
  readonly random: Prng;
  /** Of every job. */
  readonly cmd: string;
  nowMs(): number;
  wait(ms: number): Promise<void>;
}

const PAGE = { limit: 1_000 };
const REPEAT_MS = 500;
const PATIENCE_MS = 300_000;
/** Of each user, roughly. */
const ACTIONS = 3;

export class Users {
  readonly #site: Site;
  readonly #plans: readonly Plan[];
  readonly #diaries = new Map<string, Diary>();
  readonly #retried = new Set<string>();

  constructor(site: Site, plans: readonly Plan[]) {
    this.#site = site;
    this.#plans = plans;
    for (const { name } of plans) this.#diaries.set(name, newDiary(0));
  }

  /** Removes the schedules at the end, so that the histories come to rest. */
  async workUntil(endMs: number): Promise<void> {
    const { random, nowMs, wait } = this.#site;
    const longestRestMs = (2 * (endMs - nowMs())) / ACTIONS;
    // Children exist before any parent is due.
    await Promise.all(this.#plans.map((plan) => this.#save(plan, undefined)));
    const work = async (plan: Plan) => {
      await this.#reschedule(plan);
      for (;;) {
        await wait(Math.min(random.below(longestRestMs), endMs - nowMs()));
        if (nowMs() >= endMs) return this.#save(plan, undefined);
        await pick(random, this.#choices(plan))();
      }
    };
    await Promise.all(this.#plans.map(work));
  }

  /** Names a job with a run that has not ended. */
  async unsettled(): Promise<string | undefined> {
    const { jobs } = await this.#get<JobPage>("/jobs", { state: "running,waiting", limit: 1 });
    return jobs[0] && `${jobs[0].name} is ${jobs[0].state}: ${jobs[0].why}`;
  }

  async evidence(executions: readonly Execution[]): Promise<readonly JobEvidence[]> {
    const { jobs } = await this.#get<JobPage>("/jobs", PAGE);
    const all: JobEvidence[] = [];
    for (const plan of this.#plans) {
      const { name } = plan;
      const { counts } = defined(
        jobs.find((job) => job.name === name),
        `${name} is listed`,
      );
      const { runs } = await this.#get<HistoryPage>("/jobs/history", { name, ...PAGE });
      all.push({
        ...this.#diary(plan),
        plan,
        counts,
        lines: runs.toReversed().map((run) => ({
          dueMs: msOf(run.due),
          endedMs: msOf(run.ended),
          isRetried: this.#retried.has(run.due),
          ...run,
        })),
        executions: executions
          .filter(({ job }) => job === name)
          .sort((a, b) => a.startedMs - b.startedMs),
        parents: all.filter((other) => plan.parents?.includes(other.plan.name)),
      });
    }
    return all;
  }

  async deleteAll(): Promise<void> {
    // The disk in memory deletes its last keys fastest.
    for (const plan of this.#plans.toReversed()) await this.#delete(plan);
  }

  #choices(plan: Plan): readonly (() => Promise<unknown>)[] {
    const { name } = plan;
    const { pauses, kills, beats } = this.#diary(plan);
    const setPaused = (value: boolean) => async () => {
      const asked = await this.#timed(() =>
        this.#post(value ? "/jobs/pause" : "/jobs/resume", { name }),
      );
      pauses.push({ value, asked });
    };
    const isAlone = !plan.parents && !this.#plans.some(({ parents }) => parents?.includes(name));
    return [
      setPaused(true),
      ...Array(pauses.at(-1)?.value ? 10 : 1).fill(setPaused(false)),
      () => this.#run(plan),
      () => this.#retry(plan),
      () => this.#retry(plan),
      () => this.#reschedule(plan),
      () => this.#save(plan, beats.at(-1)?.value),
      async () => kills.push(await this.#timed(() => this.#post("/jobs/kill", { name }))),
      ...(isAlone ? [() => this.#recreate(plan)] : []),
    ];
  }

  #reschedule(plan: Plan): Promise<void> {
    return this.#save(plan, randomBeat(this.#site.random, plan, this.#site.nowMs()));
  }

  async #save(plan: Plan, beat: Beat | undefined): Promise<void> {
    const { beats } = this.#diary(plan);
    const { cmd, nowMs } = this.#site;
    const job = {
      ...definitionOf(plan),
      cmd,
      description: `Saved at ${nowMs()}`,
      schedule: beat?.schedule,
    };
    const asked = await this.#timed(() => this.#post("/jobs", { anyway: true }, job));
    if (beat !== beats.at(-1)?.value) beats.push({ value: beat, asked });
  }

  async #run(plan: Plan): Promise<void> {
    const { dueByHand } = this.#diary(plan);
    const ask = () =>
      this.#post<JobRun>("/jobs/run", { name: plan.name, key: `key${dueByHand.size}` });
    // As if the first answer were lost.
    await ask();
    dueByHand.add(msOf((await ask()).due));
  }

  async #retry({ name }: Plan): Promise<void> {
    const { client, random } = this.#site;
    const state = pick(random, ["failed,killed", "failed,killed,skipped,succeeded"]);
    const { runs } = await this.#get<HistoryPage>("/jobs/history", { name, state, limit: 3 });
    if (runs.length === 0) return;
    const { due } = pick(random, runs);
    this.#retried.add(due);
    await client.post("/jobs/retry", { name, due });
  }

  async #recreate(plan: Plan): Promise<void> {
    await this.#delete(plan);
    await this.#site.wait(NAMING_MS);
    this.#diaries.set(plan.name, newDiary(this.#site.nowMs() - 1));
    await this.#reschedule(plan);
  }

  #delete({ name }: Plan): Promise<unknown> {
    return this.#insist(`deleting ${name}`, async () => {
      if (await this.#site.client.post("/jobs/delete", { name })) return true;
      const { jobs } = await this.#get<JobPage>("/jobs", { text: name, ...PAGE });
      return jobs.every((job) => job.name !== name) || undefined;
    });
  }

  #diary({ name }: Plan): Diary {
    return defined(this.#diaries.get(name), `${name} has a diary`);
  }

  async #timed(ask: () => Promise<unknown>): Promise<Period> {
    const fromMs = this.#site.nowMs();
    await ask();
    return { fromMs, toMs: this.#site.nowMs() };
  }

  #get<Answer>(path: string, parameters: object): Promise<Answer> {
    return this.#insist(path, () => this.#site.client.get<Answer>(path, parameters));
  }

  #post<Answer>(path: string, parameters: object, body?: unknown): Promise<Answer> {
    return this.#insist(path, () => this.#site.client.post<Answer>(path, parameters, body));
  }

  async #insist<Answer>(what: string, ask: () => Promise<Answer | undefined>): Promise<Answer> {
    for (let waitedMs = 0; waitedMs < PATIENCE_MS; waitedMs += REPEAT_MS) {
      const answer = await ask();
      if (answer !== undefined) return answer;
      await this.#site.wait(REPEAT_MS);
    }
    throw new Error(`${what} never succeeds`);
  }
}

function newDiary(deletedMs: number): Diary {
  return { beats: [], pauses: [], kills: [], dueByHand: new Set(), deletedMs };
}
