/** Answers `/series/tasks`: adds up the tracks of the tasks that a search finds. */
import { taskKey } from "../../../core/state/tables.ts";
import { SAMPLE_DELAY_MS, WATCHED_SAMPLE_MS } from "../../../protocol/link/usage.ts";
import type { ListFilter } from "../../../protocol/records/lists.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { SummedSeries, SummedTasks } from "../../../protocol/records/series.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { forPeriods, HOUR_MS, type Span } from "../../../std/periods.ts";
import { Recent } from "../../../std/recent.ts";
import { ok } from "../../../std/result.ts";
import { searchTasks } from "../lists/tasks.ts";
import type { QueryContext, Querying } from "../query.ts";
import { WATCHED_AGENTS_MAX } from "./series-query.ts";
import { addRates, type Rates, ratesOf, type Tally } from "./tally.ts";
import { type Track, trackEndMs } from "./track.ts";
import { AgentText, completedTracks } from "./track-texts.ts";

export interface AskedSum {
  readonly filter: SummedTasks;
  readonly sinceMs: number | undefined;
}

const TASKS_MAX = 500;
const STEPS_MAX = 120;
const FIELDS = [
  "id",
  "run",
  "state",
  "framework",
  "agent",
  "resources",
  "launched",
  "status",
  "used",
  "completed",
] as const;

type Task = Pick<TaskRecord & { readonly completed: boolean }, (typeof FIELDS)[number]>;
type Piece = readonly [span: Span, rates: Rates];

export function* readSummedSeries(context: QueryContext, asked: AskedSum): Querying<SummedSeries> {
  const { state, followers, nowMs } = context;
  const { filter, sinceMs = nowMs - HOUR_MS } = asked;
  const live = yield* find(context, { ...filter, state: ["live"] }, { limit: TASKS_MAX });
  if (!live.ok) return live;
  const limit = TASKS_MAX - live.value.tasks.length;
  const ended = yield* find(context, { ...filter, state: ["ended"] }, { limit, sinceMs });
  if (!ended.ok) return ended;
  // A task that ends between the two searches is found by both.
  const found = [...live.value.tasks, ...ended.value.tasks];
  const tasks = [...new Map(found.map((task) => [task.run, task])).values()]
    .filter(({ launched }) => launched !== undefined)
    .sort((a, b) => a.agent.id.localeCompare(b.agent.id));
  const firstMs = Math.min(...tasks.map((task) => lifeOf(task, nowMs).fromMs));
  const sums = new Sums({ fromMs: Math.min(Math.max(sinceMs, firstMs), nowMs), toMs: nowMs });
  const texts = new Recent<number, AgentText>(1);
  for (const task of tasks) {
    const seq = state.tables.agent.get(task.agent.id)?.seq;
    const text =
      seq === undefined ? undefined : texts.of(seq, () => new AgentText(state.cold, seq));
    const track =
      text?.track(task) ??
      completedTracks(state.cold, task.framework.id, task.id).find(({ run }) => run === task.run);
    const life = lifeOf(task, nowMs);
    sums.add([life, ratesOf("allocated", task.resources)]);
    for (const piece of measuredPieces(task, track, life)) sums.add(piece);
    yield;
  }
  const agents = new Set(
    live.value.tasks.flatMap(
      ({ id, framework }) => state.tables.task.get(taskKey(framework.id, id))?.agentId ?? [],
    ),
  );
  if (agents.size <= WATCHED_AGENTS_MAX)
    for (const id of agents) followers.samples.watch(id, nowMs);
  const leftOut = live.value.count + ended.value.count - found.length;
  return ok({ count: tasks.length + leftOut, summed: tasks.length, ...sums.columns() });
}

/** The newest first. The search shows only the tasks that the caller may see. */
function* find(
  context: QueryContext,
  filter: ListFilter,
  page: { readonly limit: number; readonly sinceMs?: number },
): Querying<{ readonly tasks: readonly Task[]; readonly count: number }> {
  const sort = { by: "since", member: "", isDescending: true } as const;
  const found = yield* searchTasks(context, { filter, sort, offset: 0, fields: FIELDS, ...page });
  return found.ok ? ok({ tasks: JSON.parse(found.value.rows), count: found.value.count }) : found;
}

function holds({ state, completed }: Task): boolean {
  return !completed && !isTerminal(state) && state !== "TASK_UNREACHABLE";
}

function lifeOf(task: Task, nowMs: number): Span {
  const fromMs = Date.parse(task.launched ?? "");
  const endedMs = task.status ? Date.parse(task.status.time) : fromMs;
  return { fromMs, toMs: holds(task) ? nowMs : Math.max(fromMs, endedMs) };
}

function* measuredPieces(task: Task, track: Track | undefined, life: Span): Generator<Piece> {
  const rates = (cpus: number, mem: number): Rates => ratesOf("used", { cpus, mem, sampled: 1 });
  let fromMs = track?.beganMs ?? life.fromMs;
  for (const [toMs, cpus, mem] of track?.points ?? []) {
    yield [{ fromMs, toMs: Math.min(toMs, life.toMs) }, rates(cpus, mem)];
    fromMs = toMs;
  }
  const last = track?.points.at(-1);
  if (track && last) {
    // The latest sample stands in for those that the agent has not sent yet.
    const toMs = Math.min(life.toMs, trackEndMs(track) + SAMPLE_DELAY_MS);
    yield [{ fromMs, toMs }, rates(last[1], last[2])];
  } else if (task.used && life.toMs > life.fromMs) {
    // A short task has only its totals.
    const seconds = (life.toMs - life.fromMs) / 1_000;
    yield [life, rates(task.used.cpu_seconds / seconds, (task.used.mem_seconds ?? 0) / seconds)];
  }
}

/** Means over the steps of a span. The steps lie on a fixed grid, so a second read agrees. */
class Sums {
  readonly #span: Span;
  readonly #stepMs: number;
  readonly #tallies = new Map<number, Tally>();

  constructor(span: Span) {
    const samples = (span.toMs - span.fromMs) / WATCHED_SAMPLE_MS;
    this.#span = span;
    this.#stepMs = WATCHED_SAMPLE_MS * 2 ** Math.ceil(Math.log2(Math.max(samples / STEPS_MAX, 1)));
    forPeriods(span, this.#stepMs, (startMs) => this.#tallies.set(startMs, {}));
  }

  add([{ fromMs, toMs }, rates]: Piece): void {
    const span = {
      fromMs: Math.max(fromMs, this.#span.fromMs),
      toMs: Math.min(toMs, this.#span.toMs),
    };
    forPeriods(span, this.#stepMs, (startMs, lengthMs) =>
      addRates(this.#tallies.get(startMs) ?? {}, rates, lengthMs),
    );
  }

  columns(): Pick<SummedSeries, "time" | "cpus" | "mem"> {
    const steps = [...this.#tallies].map(([startMs, tally]) => {
      const toMs = Math.min(startMs + this.#stepMs, this.#span.toMs);
      const lengthMs = toMs - Math.max(startMs, this.#span.fromMs);
      const mean = (column: string): number => Math.round((tally[column] ?? 0) / lengthMs) / 1_000;
      const isUnknown = Object.keys(tally).length > 0 && !tally["used:sampled"];
      return { toMs, mean, isUnknown };
    });
    const of = (name: string) => ({
      allocated: steps.map(({ mean }) => mean(`allocated:${name}`)),
      used: steps.map(({ mean, isUnknown }) => (isUnknown ? null : mean(`used:${name}`))),
    });
    return { time: steps.map(({ toMs }) => toMs / 1_000), cpus: of("cpus"), mem: of("mem") };
  }
}
