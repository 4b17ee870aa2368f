/** One service's snapshots in a restic repository. Methods throw errors that are clauses. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { BackupTerms } from "../../../worker/protocol/rimrock/sharing.ts";
import { BACKUPS_MAX, type VolumeBackup } from "../../../worker/protocol/services/backups.ts";
import { textHash } from "../../../worker/std/text-hash.ts";
import { type Restic, type ResticExit, volumeNameOf } from "./restic.ts";

/** Recent releases of restic retry an unreachable server for 15 minutes. */
const CONTACT_MS = 45_000;
/** The lock of a dead machine becomes stale after 30 minutes. */
const LOCK_WAIT = { tries: 140, pauseMs: 15_000 };
const LOCKED = /repository is already locked/;
const MISSING = /does not exist|no such file/;
const INCOMPLETE = 3;
const CAUSES = [
  [/wrong password/, "the password in the secret for RESTIC_PASSWORD is wrong"],
  [/no space left|quota exceeded|minimum free/i, "a disk is full"],
  [/dial tcp|connection reset|timeout/, "the repository is unreachable"],
  [/Access Denied|Access Key|signature/, "the repository rejected the access key"],
  [/no matching ID found/, "the backup no longer exists; see 'rimrock volume backups'"],
] as const;

export class Repository {
  readonly #restic: Restic;
  readonly #terms: BackupTerms;
  readonly #signal: AbortSignal;

  constructor(restic: Restic, terms: BackupTerms, signal: AbortSignal) {
    this.#restic = restic;
    this.#terms = terms;
    this.#signal = signal;
  }

  /** Also checks the connection and the password. */
  async exists(): Promise<boolean> {
    const timeout = AbortSignal.timeout(CONTACT_MS);
    const exit = await this.#restic.run(
      ["cat", "config", "--no-lock"],
      AbortSignal.any([this.#signal, timeout]),
    );
    if (timeout.aborted)
      throw new Error(`the repository is unreachable (no response within ${CONTACT_MS / 1_000} s)`);
    if (exit.code === 0) return true;
    if (MISSING.test(exit.stderr) && !CAUSES.some(([it]) => it.test(exit.stderr))) return false;
    throw failure(exit);
  }

  async initialize(): Promise<void> {
    await this.#succeed("init");
  }

  /** Oldest first. Reading takes no lock, so that a locked or full repository can be restored. */
  async list(): Promise<readonly VolumeBackup[]> {
    const text = await this.#succeed("snapshots", "--json", "--no-lock", this.#host);
    const found: { id: string; time: string; paths: string[]; tags?: string[] }[] =
      JSON.parse(text) ?? [];
    return found
      .map(({ id, time, paths, tags }) => ({
        id: id.slice(0, 8),
        time: new Date(time).toISOString(),
        tag: tags?.[0],
        volumes: paths.map(volumeNameOf),
      }))
      .sort((a, b) => a.time.localeCompare(b.time))
      .slice(-BACKUPS_MAX);
  }

  async latestHasData(): Promise<boolean> {
    const latest = (await this.list()).at(-1);
    if (latest === undefined) return false;
    return (
      JSON.parse(await this.#succeed("stats", "--json", "--no-lock", latest.id)).total_size > 0
    );
  }

  async backUp(): Promise<VolumeBackup> {
    const { sources } = this.#restic;
    for (let tries = 1; ; tries++) {
      const time = new Date().toISOString();
      const exit = await this.#withLock("backup", this.#host, this.#tag, "--", ...sources);
      const id = /^snapshot (\w+) saved$/m.exec(exit.stdout)?.[1];
      // A running service may delete a file between the listing and the reading.
      const stderr = exit.stderr
        .replace(/^(Warning: .*|.*no such file.*|.*, retrying after .*)$/gm, "")
        .trim();
      if (id && (exit.code === 0 || (exit.code === INCOMPLETE && stderr === "")))
        return { id, time, volumes: sources.map(volumeNameOf) };
      // An incomplete snapshot must not become the one that is restored.
      if (id && (await this.#withLock("forget", id)).code !== 0)
        throw new Error(`backup ${id} is incomplete; remove it with 'restic forget ${id}'`);
      if (!LOCKED.test(stderr) || tries === LOCK_WAIT.tries)
        throw failure(id ? { ...exit, stderr } : exit);
      await sleep(LOCK_WAIT.pauseMs, undefined, { signal: this.#signal });
    }
  }

  /** While another process uses the repository, this is left to the next backup. */
  async removeOld(): Promise<void> {
    const policy = [this.#host, this.#tag, `--keep-last=${this.#terms.keep}`];
    const exit = await this.#withLock("forget", "--prune", "--quiet", ...policy);
    if (exit.code !== 0 && !LOCKED.test(exit.stderr)) throw failure(exit);
  }

  /** `folder` is relative to the scratch directory. */
  async restore(folder: string): Promise<void> {
    const target = `--target=${join(this.#restic.scratch, folder)}`;
    await this.#succeed(
      "restore",
      "--no-lock",
      "--verify",
      target,
      "--",
      this.#terms.snapshot ?? "",
    );
  }

  get #host(): string {
    return `--host=${this.#terms.series}`;
  }

  /** Keeps the backups of an empty replacement from displacing those of the lost volume. */
  get #tag(): string {
    return `--tag=rimrock-${textHash(String(this.#terms.volume_ids?.toSorted()))}`;
  }

  /** `unlock` removes only stale locks. */
  async #withLock(...argv: readonly string[]): Promise<ResticExit> {
    const exit = await this.#restic.run(argv, this.#signal);
    if (exit.code === 0 || !LOCKED.test(exit.stderr)) return exit;
    await this.#succeed("unlock");
    return await this.#restic.run(argv, this.#signal);
  }

  async #succeed(...argv: readonly string[]): Promise<string> {
    const exit = await this.#restic.run(argv, this.#signal);
    if (exit.code !== 0) throw failure(exit);
    return exit.stdout;
  }
}

function failure({ code, stderr }: ResticExit): Error {
  const [pattern = /^Fatal/, cause = `restic exited with status ${code}`] =
    CAUSES.find(([it]) => it.test(stderr)) ?? [];
  const lines = stderr.trim().split("\n");
  const line = lines.findLast((it) => pattern.test(it)) ?? lines[0] ?? "";
  return new Error(`${cause} (${line.replace("Fatal: ", "").slice(0, 400)})`);
}
