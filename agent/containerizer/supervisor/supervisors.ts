/** Provides a new container's supervisor, spare or fresh, with its records and output in place. */
import { randomUUID } from "node:crypto";
import { closeSync, existsSync, openSync } from "node:fs";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { LaunchError } from "../containerizer.ts";
import type { CommandPlan } from "./command-line.ts";
import { isAlive } from "./ends.ts";
import { hostMounts, isFollowed } from "./host-state.ts";
import type { HostTools } from "./host-tools.ts";
import type { Entry, Setup } from "./isolation.ts";
import { type Logged, Loggers } from "./logger.ts";
import { openOutput, placeOutput } from "./output.ts";
import { readProcess } from "./process-table.ts";
import { parseStarted, type Records, type StartedRecord } from "./records.ts";
import { SpareDemand } from "./spare-demand.ts";
import { type SupervisorKind, type SupervisorStart, startSupervisor } from "./supervisor.ts";
import type { TemplatePlan } from "./template.ts";

/** Delay between a command's start and the next spare. */
const REFILL_AFTER_MS = 10;

export interface Provided extends Started {
  /** An fstab file with the remaining mounts, if any. */
  readonly mountsFile: string | undefined;
}

export class Supervisors {
  readonly #records: Records;
  readonly #loggers: Loggers;
  readonly #spares: Spares;
  readonly #demand: SpareDemand;
  /** The number of launches whose command has not started yet. */
  #starting = 0;
  #refill: NodeJS.Timeout | undefined;

  constructor(records: Records, spares: number) {
    this.#records = records;
    this.#demand = new SpareDemand(spares);
    this.#loggers = new Loggers(spares, records.directory);
    this.#spares = new Spares(records, this.#demand, this.#loggers);
  }

  /** The container's id must be reserved. An error leaves no supervisor behind. */
  async provide(plan: CommandPlan): Promise<Result<Provided, LaunchError>> {
    this.#starting++;
    const kind = kindOf(plan);
    const spare = this.#takeSpare(plan, kind);
    const provided = await this.#provide(plan, kind, spare);
    if (!provided.ok) {
      if (spare !== undefined) this.#spares.discard(spare);
      this.#starting--;
      return provided;
    }
    void provided.value.supervisor.taken.then(() => this.#commandStarted(plan.tools));
    return provided;
  }

  /** Delays the refill, so that it does not compete with a command that is still loading. */
  #commandStarted(tools: HostTools): void {
    this.#starting--;
    this.#refill ??= setTimeout(() => {
      this.#refill = undefined;
      // Otherwise the launches in progress trigger the refill.
      if (this.#starting > 0) return;
      this.#demand.settled(() => this.#spares.refill(tools));
    }, REFILL_AFTER_MS).unref();
  }

  close(): void {
    clearTimeout(this.#refill);
    this.#demand.close();
    this.#spares.close();
    this.#loggers.close();
  }

  #takeSpare({ spec, account, entry }: CommandPlan, kind: SupervisorKind): Spare | undefined {
    const descriptors = entry.space?.descriptors ?? [];
    if (spec.streams !== undefined || descriptors.length > 0) return undefined;
    // A fetch has written to it.
    if (existsSync(`${spec.sandboxDirectory}/stderr`)) return undefined;
    const spare = this.#spares.take(kind);
    if (spare === undefined) return undefined;
    const isPlaced = placeOutput(spec.sandboxDirectory, spare.output, entry.owner ?? account);
    if (isPlaced && this.#records.adopt(spec.containerId, spare.record)) return spare;
    this.#spares.discard(spare);
    return undefined;
  }

  async #provide(
    plan: CommandPlan,
    kind: SupervisorKind,
    spare?: Spare,
  ): Promise<Result<Provided, LaunchError>> {
    const record = this.#records.pathOf(plan.spec.containerId);
    const setup = setupOf(plan.entry);
    const table =
      setup && (kind.template === undefined ? setup.commonMounts + setup.mounts : setup.mounts);
    const mounts = table === undefined ? ok(undefined) : this.#records.writeMounts(record, table);
    if (!mounts.ok) return mounts;
    const started = spare === undefined ? await this.#start(plan, kind, record) : ok(spare);
    if (!started.ok) return started;
    const { supervisor, logger, drained } = started.value;
    // Without the record (a full disk), the task's end may be reported before its last output.
    if (logger !== undefined) this.#records.write(plan.spec.containerId, ".logger", logger);
    return ok({ supervisor, drained, mountsFile: mounts.value });
  }

  async #start(
    plan: CommandPlan,
    kind: SupervisorKind,
    record: string,
  ): Promise<Result<Started, LaunchError>> {
    const { spec, tools, account, entry } = plan;
    const start = { kind, tools, record, descriptors: entry.space?.descriptors };
    if (spec.streams !== undefined) {
      const started = await startSupervisor({ ...start, streams: spec.streams });
      return started.ok ? ok({ supervisor: started.value }) : started;
    }
    const output = openOutput(spec.sandboxDirectory, entry.owner ?? account);
    if (!output.ok) return output;
    const started = await this.#loggers.start(start, output.value);
    for (const file of Object.values(output.value)) closeSync(file);
    return started;
  }
}

/** A command with streams of its own has no logger. */
type Started = Partial<Logged> & Pick<Logged, "supervisor">;

function setupOf({ space }: Entry): Setup | undefined {
  return space?.kind === "NEW" ? space.setup : undefined;
}

function kindOf({ spec, entry, tools }: CommandPlan): SupervisorKind {
  const { space } = entry;
  const isNew = space?.kind === "NEW";
  const setup = setupOf(entry);
  return {
    enter: isNew ? space.enter : [],
    hasInit: isNew && space.hasInit,
    isPrivate: isNew && space.isPrivate,
    seesMachine: setup !== undefined,
    // Only a logger enters a template.
    template: setup && spec.streams === undefined ? templateOf(setup, tools) : undefined,
  };
}

function templateOf(setup: Setup, { unshare, nsenter }: HostTools): TemplatePlan | undefined {
  const { commonMounts: table, commonPaths: paths = [], mountProgram: mount } = setup;
  if (table === "" || unshare === undefined || nsenter === undefined) return undefined;
  return { table, paths, programs: { unshare, nsenter, mount } };
}

// Spares are supervisors started ahead of need, which saves milliseconds per launch.
//
// 1. A spare that has died, is broken or predates a change to the host is never used.
// 2. All spares are of the kind that is currently in demand.
// 3. They start one at a time, and only while no launch is in progress (`refill`).
// 4. They exit on `close`, or when the agent dies.

/** Outside bursts. Tasks often come in pairs. */
export const SPARE_SUPERVISORS = 2;
/** Switch kinds after this many consecutive requests for another one. */
const OTHERS_MIN = 3;
/** Delay after a spare dies unexpectedly, in case something is killing them all. */
const REPLACE_AFTER_MS = 1_000;
const STARTED_TRIES = 50;
const STARTED_PAUSE_MS = 2;

export interface Spare extends Started {
  /** Path of its records without suffix. */
  readonly record: string;
  /** Paths of its output files. */
  readonly output: { readonly stdout: string; readonly stderr: string };
}

interface HostState {
  /** As in /proc/self/mountinfo. */
  readonly mounts: string;
  readonly hostname: string;
}

interface Waiting extends Spare {
  readonly key: string;
  /** The host's state when the spare started. */
  readonly host: HostState;
  readonly started: StartedRecord;
}

export class Spares {
  readonly #records: Records;
  readonly #demand: SpareDemand;
  readonly #loggers: Loggers;
  #waiting: Waiting[] = [];
  #wanted: SupervisorKind | undefined;
  #others = 0;
  #isMaking = false;
  #isClosed = false;

  constructor(records: Records, demand: SpareDemand, loggers: Loggers) {
    this.#loggers = loggers;
    this.#records = records;
    this.#demand = demand;
  }

  take(kind: SupervisorKind): Spare | undefined {
    const key = keyOf(kind);
    const isWanted = this.#wanted !== undefined && keyOf(this.#wanted) === key;
    this.#others = isWanted ? 0 : this.#others + 1;
    if (this.#wanted === undefined || this.#others >= OTHERS_MIN) this.#wanted = kind;
    this.#demand.launched();
    for (;;) {
      // Take the newest: the search for a container's processes skips all older ones.
      const at = this.#waiting.findLastIndex((waiting) => waiting.key === key);
      const [spare] = at < 0 ? [] : this.#waiting.splice(at, 1);
      if (spare === undefined) return undefined;
      if (isUsable(spare, kind)) return spare;
      this.discard(spare);
    }
  }

  /** Tops up the spares. Call it only while no launch is in progress. */
  refill(tools: HostTools): void {
    const kind = this.#wanted;
    if (kind === undefined || this.#isMaking || this.#isClosed) return;
    const key = keyOf(kind);
    for (const other of this.#waiting.filter((waiting) => waiting.key !== key)) this.#drop(other);
    for (const surplus of this.#waiting.slice(this.#demand.toKeep)) this.#drop(surplus);
    if (this.#waiting.length >= this.#demand.toMake) return;
    this.#isMaking = true;
    setImmediate(() => {
      void this.#make(kind, tools).then((isMade) => {
        this.#isMaking = false;
        // After a failure, do not retry until the next launch.
        if (isMade) this.refill(tools);
      });
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const spare of [...this.#waiting]) this.#drop(spare);
  }

  async #make(kind: SupervisorKind, tools: HostTools): Promise<boolean> {
    const record = this.#records.spare(randomUUID());
    const host = hostStateOf(kind);
    // After `close`, nothing would close the template that this opens.
    if (host === undefined || this.#isClosed) return false;
    const output = { stdout: `${record}.stdout`, stderr: `${record}.stderr` };
    const made = await start(this.#loggers, { kind, tools, record, output });
    if (!made.ok) {
      this.#records.removeSpare(record);
      return false;
    }
    const { supervisor } = made.value;
    const started = (await supervisor.isWaiting()) ? await this.#startedOf(record) : undefined;
    const spare = { ...made.value, record, output };
    if (started === undefined || this.#isClosed) {
      this.discard(spare);
      return false;
    }
    const waiting = { ...spare, key: keyOf(kind), host, started };
    this.#waiting.push(waiting);
    void supervisor.ended.then(() => this.#lost(waiting, tools));
    return true;
  }

  /** Polls, as the child may answer first. Undefined if the record is missing or unreadable. */
  async #startedOf(record: string): Promise<StartedRecord | undefined> {
    try {
      for (let tries = 0; tries < STARTED_TRIES; tries++) {
        const started = this.#records.spareStarted(record);
        if (started !== undefined) return started;
        await sleep(STARTED_PAUSE_MS);
      }
    } catch {
      // Launches work without spares.
    }
    return undefined;
  }

  #lost(spare: Waiting, tools: HostTools): void {
    if (!this.#waiting.includes(spare)) return;
    this.#drop(spare);
    setTimeout(() => this.refill(tools), REPLACE_AFTER_MS).unref();
  }

  #drop(spare: Waiting): void {
    this.#waiting = this.#waiting.filter((other) => other !== spare);
    this.discard(spare);
  }

  discard({ supervisor, record }: Spare): void {
    supervisor.dismiss();
    // Wait, because it writes its records as it exits.
    void supervisor.ended.then(() => this.#records.removeSpare(record));
  }
}

async function start(
  loggers: Loggers,
  spare: Omit<SupervisorStart, "streams"> & Pick<Spare, "output">,
): Promise<Result<Started, unknown>> {
  const opened: number[] = [];
  try {
    for (const path of [spare.output.stdout, spare.output.stderr]) {
      opened.push(openSync(path, "ax", 0o644));
    }
    const [stdout = -1, stderr = -1] = opened;
    return await loggers.start(spare, { stdout, stderr });
  } catch (cause) {
    return err(cause);
  } finally {
    for (const file of opened) closeSync(file);
  }
}

function keyOf({ enter, hasInit, seesMachine, template }: SupervisorKind): string {
  return JSON.stringify([enter, hasInit, seesMachine, template?.table]);
}

function isUsable(spare: Waiting, kind: SupervisorKind): boolean {
  const { supervisor, started, host, template } = spare;
  const now = hostStateOf(kind);
  if (supervisor.isGone || host.hostname !== now?.hostname) return false;
  const isSame = kind.isPrivate ? host.mounts === now.mounts : isFollowed(host.mounts, now.mounts);
  if (!isSame || template?.isCurrent() === false) return false;
  try {
    // Without its logger, the command could get SIGPIPE for its first output.
    const logger = parseStarted(spare.logger ?? "")?.supervisor;
    if (logger === undefined || !isAlive(logger)) return false;
    const child = started.commandPid === undefined ? undefined : readProcess(started.commandPid);
    return isAlive(started.supervisor) && child?.parentPid === supervisor.pid;
  } catch {
    return false;
  }
}

/** The host state that a spare's namespaces copy; undefined if unreadable. */
function hostStateOf({ enter }: SupervisorKind): HostState | undefined {
  if (enter.length === 0) return { mounts: "", hostname: "" };
  const mounts = hostMounts();
  return mounts === undefined ? undefined : { mounts, hostname: hostname() };
}
