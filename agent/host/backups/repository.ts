/** One service's snapshots in a restic repository. Methods throw errors that are clauses. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { NEWER_RESTIC } from "../../../worker/protocol/agents/packages.ts";
import type { BackupTerms } from "../../../worker/protocol/rimrock/sharing.ts";
import { copyTag, tagValue, type VolumeBackup } from "../../../worker/protocol/services/backups.ts";
import { type Restic, type ResticExit, volumeNameOf } from "./restic.ts";
import { Sizes } from "./sizes.ts";

/** Recent releases of restic retry an unreachable server for 15 minutes. */
const CONTACT_MS = 45_000;
/** The lock of a dead machine becomes stale after 30 minutes. */
const LOCK_WAIT = { tries: 140, pauseMs: 15_000 };
const LOCKED = /repository is already locked/;
const MISSING = /does not exist|no such file/;
const INCOMPLETE = 3;
/** A tenant's restic may set no others, and would fail the whole restore at one. */
const OWNERS_ATTRIBUTES = ["--include-xattr=user.*", "--include-xattr=system.posix_acl_*"];
const CAUSES = [
  [/wrong password/, "the password in the secret for RESTIC_PASSWORD is wrong"],
  [/no space left|quota exceeded|minimum free/i, "a disk is full"],
  [/dial tcp|connection reset|timeout/, "the repository is unreachable"],
  [/Access Denied|Access Key|signature/, "the repository rejected the access key"],
  [/unsupported repository version/, `this machine's restic is too old; ${NEWER_RESTIC}`],
  [/no matching ID found/, "the backup no longer exists; see 'rimrock volume backups'"],
] as const;

interface Snapshot {
  readonly id: string;
  readonly time: string;
  readonly hostname?: string;
  readonly paths: readonly string[];
  readonly tags?: readonly string[];
}

export class Repository {
  readonly #restic: Restic;
  readonly #terms: BackupTerms;
  readonly #signal: AbortSignal;
  #measured: readonly { id: string; sizes: Sizes }[] = [];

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
  async list(): Promise<{ backups: readonly VolumeBackup[]; others: readonly string[] }> {
    const { series, action } = this.#terms;
    const filter = action === "list" ? [] : [this.#host];
    const text = await this.#succeed("snapshots", "--json", "--no-lock", ...filter);
    const found: Snapshot[] = JSON.parse(text) ?? [];
    const hosts = new Set(found.map(({ hostname = "" }) => hostname));
    return {
      backups: found
        .filter(({ hostname }) => hostname === series)
        .map(backupOf)
        .sort((a, b) => a.time.localeCompare(b.time)),
      others: [...hosts].filter((it) => it !== series && it.startsWith("/")),
    };
  }

  /** Remembers the last two results, because each backup is compared with a neighbor. */
  readonly measure = async (backup: VolumeBackup): Promise<Sizes> => {
    const { id } = backup;
    const sizes = this.#measured.find((it) => it.id === id)?.sizes ?? (await this.#sizesOf(backup));
    this.#measured = [...this.#measured.slice(-1), { id, sizes }];
    return sizes;
  };

  async #sizesOf({ id, volumes }: VolumeBackup): Promise<Sizes> {
    const sizes = new Sizes(volumes);
    const exit = await this.#restic.run(["ls", "--json", "--no-lock", id], this.#signal, (line) => {
      const node: { type?: string; path: string; size?: number } = JSON.parse(line);
      if (node.type !== "file") return;
      const [, folder = "", ...path] = node.path.split("/");
      sizes.add(volumeNameOf(folder), path.join("/"), node.size ?? 0);
    });
    if (exit.code !== 0) throw new Error(`backup ${id} cannot be read: ${failure(exit).message}`);
    return sizes;
  }

  /** Tags are set now, because changing them needs an exclusive lock and changes the ID. */
  async backUp({ bytes, suspect }: Pick<VolumeBackup, "bytes" | "suspect">): Promise<VolumeBackup> {
    const { sources } = this.#restic;
    const tags = [
      // Older agents report only the first tag.
      suspect && String(new URLSearchParams({ suspect })),
      this.tag,
      `bytes=${bytes}`,
      this.#terms.manual && "manual",
      this.#terms.accept_shrink && "accepted",
    ].flatMap((it) => it || []);
    for (let tries = 1; ; tries++) {
      const time = new Date().toISOString();
      const exit = await this.#withLock("backup", this.#host, `--tag=${tags}`, "--", ...sources);
      const id = /^snapshot (\w+) saved$/m.exec(exit.stdout)?.[1];
      // A running service may delete a file between the listing and the reading.
      const stderr = exit.stderr
        .replace(/^(Warning: .*|.*no such file.*|.*, retrying after .*)$/gm, "")
        .trim();
      if (id && (exit.code === 0 || (exit.code === INCOMPLETE && stderr === "")))
        return backupOf({ id, time, paths: sources, tags });
      if (id) await this.discard(id);
      if (!LOCKED.test(stderr) || tries === LOCK_WAIT.tries)
        throw failure(id ? { ...exit, stderr } : exit);
      await sleep(LOCK_WAIT.pauseMs, undefined, { signal: this.#signal });
    }
  }

  /** An incomplete snapshot must not become the one that is restored. */
  async discard(id: string): Promise<void> {
    if ((await this.#withLock("forget", id)).code !== 0)
      throw new Error(`backup ${id} is incomplete; remove it with 'restic forget ${id}'`);
  }

  /** While another process uses the repository, this is left to the next backup. */
  async remove(backups: readonly VolumeBackup[]): Promise<void> {
    if (backups.length === 0) return;
    const exit = await this.#withLock(
      "forget",
      "--prune",
      "--quiet",
      ...backups.map((it) => it.id),
    );
    if (exit.code !== 0 && !LOCKED.test(exit.stderr)) throw failure(exit);
  }

  /** `folder` is relative to the scratch directory. */
  async restore(folder: string, { isConfined = false } = {}): Promise<{ hasHoles: boolean }> {
    const target = `--target=${join(this.#restic.scratch, folder)}`;
    const { snapshot = "", series } = this.#terms;
    // The caller was authorized for this series only.
    if (!(await this.list()).backups.some(({ id }) => snapshot.startsWith(id)))
      throw new Error(
        `the backup no longer exists, or is not one of ${series}; see 'rimrock volume backups'`,
      );
    // restic has `--sparse` since 0.15, and `--include-xattr` since 0.18.
    const help = await this.#succeed("restore", "--help");
    const sparse = /--sparse\b/.exec(help) ?? [];
    const only = isConfined && help.includes("--include-xattr") ? OWNERS_ATTRIBUTES : [];
    const options = ["--no-lock", "--verify", ...sparse, ...only, target];
    await this.#succeed("restore", ...options, "--", snapshot);
    return { hasHoles: sparse.length > 0 };
  }

  get #host(): string {
    return `--host=${this.#terms.series}`;
  }

  /** Keeps the backups of an empty replacement from displacing those of the lost volume. */
  get tag(): string {
    return copyTag(this.#terms.volume_ids ?? []);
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

function backupOf({ id, time, paths, tags = [] }: Snapshot): VolumeBackup {
  const bytes = tagValue(tags, "bytes");
  return {
    id: id.slice(0, 8),
    time: new Date(time).toISOString(),
    tag: tags.find((it) => it.startsWith("rimrock-")),
    volumes: paths.map(volumeNameOf),
    bytes: bytes ? Number(bytes) : undefined,
    manual: tags.includes("manual") || undefined,
    accepted: tags.includes("accepted") || undefined,
    suspect: tagValue(tags, "suspect"),
  };
}

function failure({ code, stderr }: ResticExit): Error {
  const [pattern = /^Fatal/, cause = `restic exited with status ${code}`] =
    CAUSES.find(([it]) => it.test(stderr)) ?? [];
  const lines = stderr.trim().split("\n");
  const line = lines.findLast((it) => pattern.test(it)) ?? lines[0] ?? "";
  return new Error(`${cause} (${line.replace("Fatal: ", "").slice(0, 400)})`);
}
