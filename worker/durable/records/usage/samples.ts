/** Keeps what agents have measured of their tasks, and passes it to the ledger and the series. */
import { holdsResources } from "../../../core/facts/task.ts";
import type { AgentRow, TaskRow } from "../../../core/state/rows.ts";
import { taskKey } from "../../../core/state/tables.ts";
import type { AgentId } from "../../../protocol/ids.ts";
import type * as link from "../../../protocol/link/messages.ts";
import {
  measuredAmount,
  SAMPLE_DELAY_MS,
  SAMPLES_MAX,
  WATCH_MS,
} from "../../../protocol/link/usage.ts";
import type { EventBody } from "../../../protocol/records/events.ts";
import { type TaskRecord, type TaskUse, timeOf } from "../../../protocol/records/records.ts";
import type { Measured } from "../../../protocol/records/series.ts";
import type { Span } from "../../../std/periods.ts";
import { Recent } from "../../../std/recent.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import { isCurrent, Latest } from "./latest.ts";
import type { Ledger } from "./ledger.ts";
import type { Series } from "./series.ts";
import { ratesOf } from "./tally.ts";
import { addSample, newTrack, type Track, thin, trackEndMs } from "./track.ts";
import { AgentText, keepTracks, type TrackEnd } from "./track-texts.ts";

/** Points of one task. On a crowded agent, the tasks share `perAgent`. */
const POINTS = { most: 180, least: 10, perAgent: 18_000 };
/** A teardown completes tasks on all agents at once. */
const TIDIED_PER_TURN = 4;

/** What has to go into an agent's text. */
interface News {
  readonly batches: (readonly [AgentId, link.UsageReport])[];
  /** The final totals of completed tasks, by run. */
  readonly ends: Map<number, TaskUse | undefined>;
}

export class Samples implements Follower {
  readonly latest = new Latest();
  readonly #context: FollowerContext;
  readonly #ledger: Ledger;
  readonly #series: Series;
  /** By the agent's seq. If a restart loses an entry, the agent's next batch tidies its text. */
  readonly #news = new Map<number, News>();
  readonly #watchedMs = new Recent<AgentId, number>(1_000);

  constructor(context: FollowerContext, ledger: Ledger, series: Series) {
    this.#context = context;
    this.#ledger = ledger;
    this.#series = series;
  }

  /** Undefined unless the agent has tasks with recent samples. Reads one row. */
  measuredOn({ seq }: AgentRow, nowMs: number): Measured | undefined {
    const { measured } = new AgentText(this.#context.state.cold, seq).head();
    return measured && isCurrent(measured, nowMs) ? measured : undefined;
  }

  /** Returns a reader of tasks' latest samples, for one query. It reads one row per agent. */
  taskReader(nowMs: number): (task: TaskRow) => Measured | undefined {
    const { tables, cold } = this.#context.state;
    const byAgent = new Map<number, ReadonlyMap<number, TrackEnd>>();
    return (task) => {
      const seq = tables.agent.get(task.agentId)?.seq;
      if (seq === undefined || !holdsResources(task)) return undefined;
      const ends = byAgent.get(seq) ?? new AgentText(cold, seq).trackEnds();
      byAgent.set(seq, ends);
      const { points: [point] = [], used } = ends.get(task.seq) ?? {};
      const measured = point && {
        time: timeOf(point[0]),
        cpus: point[1],
        mem: point[2],
        gpus: point[3],
        used,
      };
      return measured && isCurrent(measured, nowMs) ? measured : undefined;
    };
  }

  /** Has the agent send its samples now, and frequently for a while. */
  watch(agentId: AgentId, nowMs: number): void {
    const { ports, takeTurn } = this.#context;
    if (nowMs - (this.#watchedMs.get(agentId) ?? 0) < WATCH_MS / 3) return;
    this.#watchedMs.set(agentId, nowMs);
    ports.runtime.after(0, () => takeTurn({ type: "AGENT_WATCHED", agentId }));
  }

  follow(turn: FollowedTurn): void {
    const { events, changes, stamped } = turn;
    const hasEnds = events.some(({ type }) => type === "task.completed");
    if (hasEnds || changes.some(({ table }) => table === "agent")) this.#noteEnds(turn);
    if (stamped.input.type !== "RELAY_BATCH" && this.#news.size === 0) return;
    const due = this.#noteBatches(turn);
    for (const seq of this.#news.keys()) if (due.add(seq).size >= TIDIED_PER_TURN) break;
    if (due.size === 0) return;
    const completed = [...due].flatMap((seq) => this.#rewrite(seq, turn));
    keepTracks(this.#context.state.cold, completed, turn.write);
  }

  dueMs(): number | undefined {
    return this.#news.size > 0 ? 0 : undefined;
  }

  /** Returns the seqs of the agents that have sent a batch in their live session. */
  #noteBatches({ stamped: { input } }: FollowedTurn): Set<number> {
    const senders = new Set<number>();
    for (const message of input.type === "RELAY_BATCH" ? input.messages : []) {
      if (message.type !== "REPORT" || message.report.usage === undefined) continue;
      const agent = this.#context.state.tables.agent.get(message.report.agent_id.value);
      if (agent?.sessionId !== message.report.session_id || agent.connection.state !== "CONNECTED")
        continue;
      this.#newsOf(agent.seq).batches.push([agent.id, message.report.usage]);
      senders.add(agent.seq);
    }
    return senders;
  }

  /** A task that completes without final totals gets those of its last sample. */
  #noteEnds({ events, changes, stamped }: FollowedTurn): void {
    const { tables, cold } = this.#context.state;
    const removed = new Map<string, number>();
    for (const { table, key, before, after } of changes) {
      if (table === "agent" && before && !after) removed.set(key, before.seq);
    }
    for (const seq of removed.values()) this.#newsOf(seq);
    const ended: { seq: number; at: number; event: EventBody<"task"> }[] = [];
    for (const [at, event] of events.entries()) {
      if (event.type !== "task.completed" || event.task.run === undefined) continue;
      const seq = tables.agent.get(event.task.agent.id)?.seq ?? removed.get(event.task.agent.id);
      if (seq !== undefined) ended.push({ seq, at, event });
    }
    let latest: { readonly seq: number; readonly text: AgentText } | undefined;
    for (const { seq, at, event } of ended.sort((a, b) => a.seq - b.seq)) {
      const { task } = event;
      if (latest?.seq !== seq) latest = { seq, text: new AgentText(cold, seq) };
      const track = latest.text.track(task);
      this.#chartRest(task, track, stamped.nowMs);
      if (track === undefined) continue;
      this.#newsOf(seq).ends.set(track.run, task.used);
      events[at] = { ...event, task: { ...task, used: task.used ?? track.used } };
    }
  }

  /** Adds what the task took after its last sample, which for a short task is everything. */
  #chartRest({ used, launched }: TaskRecord, track: Track | undefined, nowMs: number): void {
    if (used === undefined || launched === undefined) return;
    const fromMs = Math.min(track ? trackEndMs(track) : Date.parse(launched), nowMs - 1);
    const rate = (name: keyof TaskUse): number =>
      (Math.max(0, (used[name] ?? 0) - (track?.used?.[name] ?? 0)) * 1_000) / (nowMs - fromMs);
    this.#chart(
      { cpus: rate("cpu_seconds"), mem: rate("mem_seconds") },
      { fromMs, toMs: nowMs },
      nowMs,
    );
  }

  /** A rate after a long silence says little about that time, so only its end is charted. */
  #chart(amounts: Pick<Measured, "cpus" | "mem">, { fromMs, toMs }: Span, nowMs: number): void {
    const span = { fromMs: Math.max(fromMs, toMs - SAMPLE_DELAY_MS), toMs };
    this.#series.accrue(ratesOf("measured", amounts), span, nowMs);
  }

  /** Returns the tracks that leave the text because their tasks are completed. */
  #rewrite(seq: number, { write, stamped: { nowMs } }: FollowedTurn): readonly Track[] {
    const { cold, startedMs } = this.#context.state;
    const { batches, ends } = this.#newsOf(seq);
    this.#news.delete(seq);
    const text = new AgentText(cold, seq);
    const live = new Map<number, Track>();
    const completed: Track[] = [];
    for (const track of text.tracks()) {
      if (this.#taskOf(track)) live.set(track.run, track);
      else completed.push({ ...track, used: ends.get(track.run) ?? track.used });
    }
    for (const batch of batches) this.#addBatch(live, batch, nowMs);
    const tracks = [...live.values()];
    const most = Math.max(POINTS.least, Math.min(POINTS.most, POINTS.perAgent / tracks.length));
    for (const track of tracks) thin(track, most);
    const [before, measured] = [text.head(), this.#sumOf(tracks)];
    if (before.measured && before.writer === startedMs)
      this.latest.count(before.measured, -1, nowMs);
    if (measured) this.latest.count(measured, 1, nowMs);
    text.replace({ writer: startedMs, measured }, tracks, write);
    return completed;
  }

  #addBatch(
    tracks: Map<number, Track>,
    [agentId, batch]: News["batches"][number],
    nowMs: number,
  ): void {
    const { state } = this.#context;
    const seen = new Set<TaskRow>();
    for (const { task: key, samples = [] } of batch.tasks ?? []) {
      const task = state.tables.task.get(taskKey(key.framework_id.value, key.task_id.value));
      if (task?.agentId !== agentId || BigInt(task.run) !== key.run_number || seen.has(task))
        continue;
      seen.add(task);
      const track = tracks.get(task.seq) ?? newTrack(state, task, nowMs);
      for (const sample of samples.slice(-SAMPLES_MAX)) {
        const fromMs = trackEndMs(track);
        const point = addSample(track, sample, { sentMs: batch.clock_ms, nowMs });
        const { run, role, framework, agent, used } = track;
        if (point === undefined || used === undefined) continue;
        const [toMs, cpus, mem] = point;
        const facts = {
          timeMs: Math.min(toMs, nowMs) - 1,
          launchedMs: task.launchedMs,
          author: task.author,
          isFinal: false,
        };
        tracks.set(run, track);
        this.#chart({ cpus, mem }, { fromMs, toMs }, nowMs);
        this.#ledger.measure({ run, role, framework, agent, used, ...facts }, nowMs);
      }
    }
  }

  #sumOf(tracks: readonly Track[]): Measured | undefined {
    let [timeMs, cpus, mem, idle] = [0, 0, 0, 0];
    let gpus: number | undefined;
    for (const track of tracks) {
      const [task, last] = [this.#taskOf(track), track.points.at(-1)];
      if (!last || !task || !holdsResources(task)) continue;
      [timeMs, cpus, mem] = [Math.max(timeMs, last[0]), cpus + last[1], mem + last[2]];
      if (last[3] !== undefined) gpus = measuredAmount((gpus ?? 0) + last[3]);
      idle += track.idleGpus ?? 0;
    }
    if (timeMs === 0) return undefined;
    const sums = { cpus: measuredAmount(cpus), mem: measuredAmount(mem), gpus };
    return { time: timeOf(timeMs), ...sums, idle_gpus: idle || undefined };
  }

  #taskOf({ id, run, framework }: Track): TaskRow | undefined {
    const task = this.#context.state.tables.task.get(taskKey(framework.id, id));
    return task?.seq === run ? task : undefined;
  }

  #newsOf(seq: number): News {
    const news = this.#news.get(seq) ?? { batches: [], ends: new Map() };
    this.#news.set(seq, news);
    return news;
  }
}
