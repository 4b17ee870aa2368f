/**
 * Performs the tasks with `rimrock_terms.backup`, which only the services framework can launch.
 * They have no container, so they end with the agent's process, and the framework repeats them.
 */

import { existsSync, lstatSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { KNOWN } from "../../../worker/protocol/known-messages.ts";
import type { BackupTerms } from "../../../worker/protocol/rimrock/sharing.ts";
import {
  BACKUPS_MAX,
  type BackupReport,
  newestGood,
  requiredSecrets,
  seriesOperands,
  type VolumeBackup,
} from "../../../worker/protocol/services/backups.ts";
import { confinementOf } from "../../../worker/protocol/tasks/isolation.ts";
import type { Result } from "../../../worker/std/result.ts";
import type { ContainerId, ContainerTermination } from "../../containerizer/containerizer.ts";
import type { CheckResult } from "../../core/check-plan.ts";
import { commandEnvironment } from "../../core/container-spec.ts";
import type { Launch } from "../../core/effect.ts";
import { volumeState } from "../../core/operations.ts";
import { isLive, type VolumeName } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { isEmptyDirectory } from "../../system/files.ts";
import { BARE_ENVIRONMENT, removeTree, runProgram } from "../../system/programs.ts";
import {
  isEstablished,
  makeScratchFolder,
  markEstablished,
  replaceVolume,
  volumePath,
} from "../volumes/volumes.ts";
import { type Candidate, checkedHistory, expiredBy, suspicionOf } from "./history.ts";
import { Repository } from "./repository.ts";
import { prepareRestic, runModestly, volumeNameOf } from "./restic.ts";
import { Sizes } from "./sizes.ts";

const WATCH_MS = 1_000;
const REPORT_LENGTH = 200_000;
/** How many suspect backups, and how many other series, a list has. */
const LISTED_EXTRAS = 100;
const RESTORED = "restored";

interface BackupTasksOptions {
  readonly state: AgentState;
  readonly workDirectory: string;
  runInside(id: ContainerId, command: string, signal: AbortSignal): Promise<CheckResult>;
}

interface Work extends BackupTasksOptions {
  readonly launch: Launch;
  readonly terms: BackupTerms;
  readonly volumes: readonly VolumeName[];
  readonly scratch: string;
  readonly signal: AbortSignal;
}

export class BackupTasks {
  readonly #options: BackupTasksOptions;
  readonly #running = new Map<ContainerId, AbortController>();

  constructor(options: BackupTasksOptions) {
    this.#options = options;
  }

  /** Returns false for any other task. */
  cancel(id: ContainerId): boolean {
    this.#running.get(id)?.abort(new Error("its task was killed"));
    return this.#running.has(id);
  }

  async run(launch: Launch, terms: BackupTerms): Promise<ContainerTermination> {
    const { state, workDirectory } = this.#options;
    const abort = new AbortController();
    const { signal } = abort;
    this.#running.set(launch.containerId, abort);
    const volumes = (terms.volume_ids ?? []).map((id) => ({ role: terms.role, persistenceId: id }));
    const watch = setInterval(() => {
      if (volumes.some((it) => volumeState(state, it) === "MISSING"))
        abort.abort(new Error("a volume was deleted"));
    }, WATCH_MS);
    const scratch = makeScratchFolder(workDirectory);
    let report: BackupReport;
    try {
      report = await perform({
        ...this.#options,
        launch,
        terms,
        volumes,
        signal,
        scratch: orThrow(scratch),
      });
      // An interrupted list would report the backups that it did not measure as suspect.
      if (terms.action === "list") signal.throwIfAborted();
      if (JSON.stringify(report).length > REPORT_LENGTH)
        throw new Error("the list of backups is too long; read it with 'restic snapshots'");
    } catch (cause) {
      report = {
        backups: [],
        problem: `on ${state.facts.agentInfo.hostname}, ${clauseOf(signal.reason ?? cause)}`,
      };
    }
    clearInterval(watch);
    if (scratch.ok) await removeTree(scratch.value);
    this.#running.delete(launch.containerId);
    const code = report.problem ? 1 : 0;
    return {
      kind: "EXITED",
      code,
      waitStatus: code << 8,
      why: report.problem,
      data: JSON.stringify(report),
    };
  }
}

async function perform(work: Work): Promise<BackupReport> {
  const { launch, terms, volumes, workDirectory, scratch, signal } = work;
  const variables = commandEnvironment(launch.task.command);
  const secrets: Record<string, string> = {};
  for (const name of requiredSecrets(terms.repository)) {
    // As restic does with a password file.
    secrets[name] = variables[name]?.trim() ?? "";
    if (!secrets[name]) throw new Error(`the secret for ${name} is empty`);
  }
  const folders =
    terms.action === "backup" ? volumes.map((it) => orThrow(volumePath(workDirectory, it))) : [];
  const confinement = confinementOf(launch.task);
  const isNew = terms.action === "list" ? "a service's first backup creates it; otherwise " : "";
  const missing = `${KNOWN.noRepository} at ${terms.repository}; ${isNew}mount it, or start a new one with 'rimrock volume backup SERVICE --init'`;
  if (terms.repository.startsWith("/") && !confinement && !existsSync(terms.repository)) {
    if (!terms.may_create) throw new Error(missing);
    mkdirSync(terms.repository, 0o700);
  }
  const restic = await prepareRestic({ ...terms, secrets, folders, scratch, confinement });
  const repository = new Repository(restic, terms, signal);
  if (!(await repository.exists())) {
    if (!terms.may_create) throw new Error(missing);
    await repository.initialize();
  }
  if (terms.action === "list") return await list(repository);
  if (terms.action === "backup") return await backUp(work, repository, folders);
  const { hasHoles } = await repository.restore(RESTORED, { isConfined: Boolean(confinement) });
  if (!hasHoles) await digHoles(work);
  await fillVolumes(work);
  return { backups: [] };
}

export async function list(repository: Repository): Promise<BackupReport> {
  const { backups, others } = await repository.list();
  const history = await checkedHistory(backups, repository.measure, "list");
  // Suspect backups accumulate, and must not crowd out the good ones.
  const good = history.filter((it) => !it.suspect).slice(-BACKUPS_MAX);
  const listed = new Set([...good, ...history.filter((it) => it.suspect).slice(-LISTED_EXTRAS)]);
  return { backups: history.filter((it) => listed.has(it)), others: others.slice(-LISTED_EXTRAS) };
}

async function backUp(
  work: Work,
  repository: Repository,
  folders: readonly string[],
): Promise<BackupReport> {
  const { terms, volumes, workDirectory, signal } = work;
  if (terms.command) await runCommand(work, terms.command);
  // restic would skip a missing directory with a warning.
  for (const folder of folders) lstatSync(folder);
  return await saveAndExpire(repository, terms, {
    startedEmpty: volumes
      .filter((it) => !isEstablished(workDirectory, it))
      .map((it) => volumeNameOf(it.persistenceId)),
    measure: () => measureFolders(folders, signal),
    isEmpty: () => folders.every(isEmptyDirectory),
    markEstablished() {
      for (const volume of volumes) markEstablished(workDirectory, volume);
    },
  });
}

/** The volumes of a backup. */
interface Source extends Pick<Candidate, "startedEmpty"> {
  measure(): Promise<Sizes>;
  isEmpty(): boolean;
  markEstablished(): void;
}

/** Saves a backup and, if it is good, removes those that have expired. */
export async function saveAndExpire(
  repository: Repository,
  terms: BackupTerms,
  { startedEmpty, ...source }: Source,
): Promise<BackupReport> {
  const { tag, measure } = repository;
  const history = await checkedHistory((await repository.list()).backups, measure, "backup");
  const good = terms.accept_shrink ? undefined : newestGood(history);
  const check = (sizes: Sizes) => suspicionOf(history, { tag, sizes, startedEmpty }, measure);
  const sizes = await source.measure();
  const suspect = good && (await check(sizes));
  if (suspect && source.isEmpty())
    return { backups: [], good, problem: `the volumes are empty. ${advice(terms, good)}` };
  const made = await repository.backUp({ bytes: sizes.total, suspect });
  if (suspect) {
    const problem = `backup ${made.id} was saved, but ${suspect}. ${advice(terms, good)}`;
    return { backups: [made], good, problem };
  }
  const late = good && (await check(await measure(made)));
  if (late) {
    await repository.discard(made.id);
    throw new Error(`${late} during the backup`);
  }
  source.markEstablished();
  const problem = await repository
    .remove(expiredBy(made, history, terms.keep_good ?? terms.keep))
    .then(
      () => undefined,
      (cause) => `backup ${made.id} was saved, but old ones were not removed: ${clauseOf(cause)}`,
    );
  return { backups: [made], problem };
}

function advice({ series, command }: BackupTerms, good: VolumeBackup): string {
  const operands = seriesOperands(series);
  return (
    `All earlier backups are kept, and the newest good one is ${good.id} of ${good.time}. ` +
    (command ? "First check that the backup's command works. " : "") +
    `If data was lost, run 'rimrock volume restore ${operands}'. ` +
    `If it was removed on purpose, run 'rimrock volume backup ${operands} --accept-shrink'`
  );
}

/** Unlike a walk by path, `find` cannot be led out of a volume by a task that swaps in a link. */
async function measureFolders(folders: readonly string[], signal: AbortSignal): Promise<Sizes> {
  const sizes = new Sizes(folders.map(volumeNameOf));
  for (const cwd of folders) {
    const volume = volumeNameOf(cwd);
    const onLine = (line: string): void => {
      // No path has two slashes in a row, so a name with a newline cannot pass for a file.
      const [, bytes, path] = line.split("//");
      if (path !== undefined) sizes.add(volume, path, Number(bytes));
    };
    const find = ["find", ".", "-type", "f", "-printf", "//%s//%P\\n"];
    const { stderr } = await runModestly(find, { cwd, env: BARE_ENVIRONMENT, onLine }, signal);
    // A running service may delete files meanwhile.
    const problem = stderr.split("\n").find((it) => it && !it.includes("No such file"));
    if (problem) throw new Error(`the volume '${volume}' cannot be read (${problem})`);
  }
  return sizes;
}

/** Frees what restic 0.14 has filled with zeros. If the file system cannot, no data changes. */
export async function digHoles({
  scratch,
  signal,
}: Pick<Work, "scratch" | "signal">): Promise<void> {
  const dig = 'touch -r "$0" stamp && fallocate --dig-holes "$0" && touch -r stamp "$0"';
  // Digging would clear a program's capabilities.
  const files = ["-type", "f", "-size", "+16M", "!", "-perm", "/111"];
  const find = ["find", RESTORED, ...files, "-exec", "sh", "-c", dig, "{}", ";"];
  await runModestly(find, { cwd: scratch, env: BARE_ENVIRONMENT, onLine: undefined }, signal);
}

async function runCommand(work: Work, command: string): Promise<void> {
  const { state, launch, terms, signal } = work;
  const run = [...state.run.values()].find(
    (it) =>
      it.taskId === terms.task_id && it.frameworkId === launch.framework.id?.value && isLive(it),
  );
  if (run === undefined) throw new Error("the backup's command needs a running instance");
  const result = await work.runInside(run.containerId, command, signal);
  if (result.kind === "NONE") throw new Error(`the backup's command failed: ${result.why}`);
  if (result.kind === "EXIT_CODE" && result.code !== 0)
    throw new Error(
      `${KNOWN.backupCommand}${KNOWN.exited}${result.code}; its output is in the service's logs`,
    );
}

async function fillVolumes({
  state,
  workDirectory,
  launch,
  terms,
  volumes,
  scratch,
}: Work): Promise<void> {
  const directory = join(scratch, RESTORED);
  // As in an upload: such a file would give a tenant's task the rights of any user.
  const clear = ["-type", "f", "-perm", "/6000", "-exec", "chmod", "ug-s", "{}", "+"];
  if (confinementOf(launch.task)) orThrow(await runProgram(["find", ".", ...clear], { directory }));
  orThrow(await runProgram(["sync", "-f", "."], { directory }));
  const folders = readdirSync(directory, { withFileTypes: true }).filter((it) => it.isDirectory());
  // Nothing is awaited here, so no task can start between the check and the swap.
  for (const [at, volume] of volumes.entries()) {
    const name = terms.backup_names?.[at] ?? volumeNameOf(volume.persistenceId);
    const folder = folders.find((it) => volumeNameOf(it.name) === name);
    if (folder === undefined) throw new Error(`the backup has no volume '${name}'`);
    if (
      volumeState(state, volume) !== "IDLE" ||
      !isEmptyDirectory(orThrow(volumePath(workDirectory, volume)))
    )
      throw new Error(`the volume '${name}' is in use or not empty, so it was left unchanged`);
    orThrow(replaceVolume(workDirectory, volume, join(directory, folder.name)));
  }
  orThrow(await runProgram(["sync", "-f", "."], { directory }));
}

function orThrow<T>(result: Result<T, string>): T {
  if (!result.ok) throw new Error(result.error);
  return result.value;
}

function clauseOf(cause: unknown): string {
  const text = cause instanceof Error ? cause.message : String(cause);
  return text.includes("ENOSPC") ? `a disk is full (${text})` : text;
}
