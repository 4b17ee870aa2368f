/** Provides a new container's supervisor, spare or fresh, with its records and output in place. */
import { randomUUID } from "node:crypto";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { FileError, LaunchError } from "../containerizer.ts";
import { ignoreErrors } from "../host/files.ts";
import type { CommandPlan } from "./command-line.ts";
import { isAlive } from "./ends.ts";
import type { HostTools } from "./host-tools.ts";
import { preparation } from "./instructions.ts";
import type { Entry, Setup } from "./isolation.ts";
import { type Logged, Loggers } from "./logger.ts";
import { openOutput, placeOutput } from "./output.ts";
import { readProcess } from "./process-table.ts";
import type { Records, StartedRecord } from "./records.ts";
import { SpareDemand } from "./spare-demand.ts";
import { type SupervisorKind, type SupervisorStart, startSupervisor } from "./supervisor.ts";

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
    this.#loggers = new Loggers(spares);
    this.#spares = new Spares(records, this.#demand, this.#loggers);
  }

  /** The container's id must be reserved. An error leaves no supervisor behind. */
  async provide(plan: CommandPlan): Promise<Result<Provided, LaunchError>> {
    this.#starting++;
    const spare = this.#takeSpare(plan);
    const provided = await this.#provide(plan, spare);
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

  #takeSpare({ spec, account, entry }: CommandPlan): Spare | undefined {
    const descriptors = entry.space?.descriptors ?? [];
    if (spec.streams !== undefined || descriptors.length > 0) return undefined;
    // A fetch has written to it.
    if (existsSync(`${spec.sandboxDirectory}/stderr`)) return undefined;
    const spare = this.#spares.take(kindOf(entry));
    if (spare === undefined) return undefined;
    const isPlaced = placeOutput(spec.sandboxDirectory, spare.output, entry.owner ?? account);
    if (isPlaced && this.#records.adopt(spec.containerId, spare.record)) return spare;
    this.#spares.discard(spare);
    return undefined;
  }

  async #provide(plan: CommandPlan, spare?: Spare): Promise<Result<Provided, LaunchError>> {
    const record = this.#records.pathOf(plan.spec.containerId);
    const setup = setupOf(plan.entry);
    // A spare has made the common mounts already.
    const table = setup && (spare === undefined ? setup.commonMounts + setup.mounts : setup.mounts);
    const mounts = table === undefined ? ok(undefined) : this.#records.writeMounts(record, table);
    if (!mounts.ok) return mounts;
    const started = spare === undefined ? await this.#start(plan, record) : ok(spare);
    if (!started.ok) return started;
    const { supervisor, logger, drained } = started.value;
    // Without the record (a full disk), the task's end may be reported before its last output.
    if (logger !== undefined) this.#records.write(plan.spec.containerId, ".logger", logger);
    return ok({ supervisor, drained, mountsFile: mounts.value });
  }

  async #start(plan: CommandPlan, record: string): Promise<Result<Started, LaunchError>> {
    const { spec, tools, account, entry } = plan;
    const start = { kind: kindOf(entry), tools, record, descriptors: entry.space?.descriptors };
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

function kindOf(entry: Entry): SupervisorKind {
  const { space } = entry;
  const isNew = space?.kind === "NEW";
  const setup = setupOf(entry);
  return {
    enter: isNew ? space.enter : [],
    hasInit: isNew && space.hasInit,
    seesMachine: setup !== undefined,
    mounts: setup && { program: setup.mountProgram, table: setup.commonMounts },
  };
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
    if (host === undefined) return false;
    const steps = this.#stepsOf(kind, record);
    const output = { stdout: `${record}.stdout`, stderr: `${record}.stderr` };
    const made = steps.ok ? await start(this.#loggers, { kind, tools, record, output }) : steps;
    if (!steps.ok || !made.ok) {
      this.#records.removeSpare(record);
      return false;
    }
    const { supervisor } = made.value;
    const isPrepared = await supervisor.prepare(steps.value);
    this.#records.removeMounts(record);
    const started = isPrepared ? await this.#startedOf(record) : undefined;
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

  #stepsOf({ mounts }: SupervisorKind, record: string): Result<string, FileError> {
    if (mounts === undefined) return ok("");
    const file = this.#records.writeMounts(record, mounts.table);
    return file.ok ? ok(preparation(mounts.program, file.value)) : file;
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

function keyOf({ enter, hasInit, seesMachine, mounts }: SupervisorKind): string {
  return JSON.stringify([enter, hasInit, seesMachine, mounts?.program, mounts?.table]);
}

function isUsable({ supervisor, started, host }: Waiting, kind: SupervisorKind): boolean {
  const now = hostStateOf(kind);
  if (supervisor.isGone || host.hostname !== now?.hostname) return false;
  if (!isFollowed(host.mounts, now.mounts)) return false;
  try {
    const child = started.commandPid === undefined ? undefined : readProcess(started.commandPid);
    return isAlive(started.supervisor) && child?.parentPid === supervisor.pid;
  } catch {
    return false;
  }
}

/** The host state that a spare's namespaces copy; undefined if unreadable. */
function hostStateOf({ enter }: SupervisorKind): HostState | undefined {
  if (enter.length === 0) return { mounts: "", hostname: "" };
  return ignoreErrors(() => ({
    mounts: readFileSync("/proc/self/mountinfo", "utf8"),
    hostname: hostname(),
  }));
}

interface Mount {
  readonly above: string;
  readonly text: string;
}

/**
 * Whether an older copy of the host's mounts is still current. As a slave it receives mounts and
 * unmounts under shared parents, and no other change. Pure.
 *
 * The arguments are texts of /proc/self/mountinfo:
 *   `33 25 0:28 / /sys/fs/cgroup/cpu rw,relatime shared:9 - cgroup cgroup rw,cpu`
 * The fields are id, parent id, device, root, path, options and propagation. The part after the
 * dash describes the file system and is the same in every copy.
 */
export function isFollowed(before: string, now: string): boolean {
  if (before === now) return true;
  const [then, current] = [parse(before), parse(now)];
  const isShared = (id: string): boolean =>
    / shared:\d+/.test((then.get(id) ?? current.get(id))?.text ?? "");
  for (const [id, mount] of then) {
    const same = current.get(id);
    if (same === undefined ? !isShared(mount.above) : same.text !== mount.text) return false;
  }
  return [...current].every(([id, { above }]) => then.has(id) || isShared(above));
}

function parse(mountinfo: string): ReadonlyMap<string, Mount> {
  const mounts = new Map<string, Mount>();
  for (const line of mountinfo.split("\n")) {
    const text = line.split(" - ")[0] ?? "";
    const [id = "", above = ""] = text.split(" ");
    if (id !== "") mounts.set(id, { above, text });
  }
  return mounts;
}
