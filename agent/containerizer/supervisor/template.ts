/**
 * A template is a mount namespace with the mounts that ordinary containers have in common. Their
 * loggers run in it, so each supervisor copies those mounts along with the host's, in one call.
 *
 * 1. It is a slave of the host's namespace, and so are its copies. No mount of a container reaches
 *    it, and it has no file system that a container could write to and that the host lacks.
 * 2. No process is needed to keep it: the agent holds descriptors. After the agent's exit, it lasts
 *    only as long as the loggers of running containers.
 * 3. An outdated template is never given out: see `isCurrent`.
 */
import { spawn } from "node:child_process";
import { closeSync, openSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit, exitOf } from "../../system/programs.ts";
import type { LaunchError } from "../containerizer.ts";
import { fingerprintOf, hostMounts, isFollowed } from "./host-state.ts";

export interface TemplatePlan {
  /** fstab(5) lines. */
  readonly table: string;
  /** The host's files that the lines refer to. */
  readonly paths: readonly string[];
  readonly programs: { readonly [K in "unshare" | "nsenter" | "mount"]: string };
}

/** A child gets `Template.descriptors` as these, for `Template.enter`. */
export const TEMPLATE_DESCRIPTORS: readonly number[] = [6, 7];

export class Templates {
  readonly #directory: string;
  /** By their table. Strict isolation has one of its own. */
  readonly #current = new Map<string, Template>();

  /** `directory`: the runtime directory. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * Keeps the plan's template open while `work` runs. Call it without a plan too: an outdated
   * template keeps a file system busy that the host has unmounted.
   */
  async use<T>(
    plan: TemplatePlan | undefined,
    work: (template: Template | undefined) => Promise<Result<T, LaunchError>>,
  ): Promise<Result<T, LaunchError>> {
    for (const [table, template] of this.#current) {
      if (template.isCurrent()) continue;
      this.#current.delete(table);
      template.retire();
    }
    if (plan === undefined) return await work(undefined);
    const template = this.#current.get(plan.table) ?? new Template(plan, this.#directory);
    this.#current.set(plan.table, template);
    return await template.use(work);
  }

  close(): void {
    for (const template of this.#current.values()) template.retire();
    this.#current.clear();
  }
}

export class Template {
  /** Of the namespace, and of its root directory, which differs if the agent is in a chroot. */
  readonly descriptors: number[] = [];
  /** The argv prefix that enters it. */
  readonly enter: readonly string[];
  /** No further supervisor may start in it. */
  isRetired = false;
  readonly #plan: TemplatePlan;
  readonly #hostMounts = hostMounts();
  readonly #fingerprint: string;
  readonly #made: Promise<Result<void, string>>;
  #users = 0;

  constructor(plan: TemplatePlan, directory: string) {
    const [namespace, root] = TEMPLATE_DESCRIPTORS.map((number) => `/proc/self/fd/${number}`);
    this.enter = [plan.programs.nsenter, `--mount=${namespace}`, `--root=${root}`, `--wd=${root}`];
    this.#plan = plan;
    this.#fingerprint = fingerprintOf(plan.paths);
    this.#made = this.#make(directory).catch((cause) => err(errnoOf(cause)));
  }

  /** Whether it has followed the host's mounts, and the files that it protects are the same. */
  isCurrent(): boolean {
    const [before, now] = [this.#hostMounts, hostMounts()];
    if (this.isRetired || before === undefined || now === undefined) return false;
    return isFollowed(before, now) && this.#fingerprint === fingerprintOf(this.#plan.paths);
  }

  async use<T>(
    work: (template: Template) => Promise<Result<T, LaunchError>>,
  ): Promise<Result<T, LaunchError>> {
    this.#users++;
    try {
      const made = await this.#made;
      if (made.ok) return await work(this);
      // The next launch tries again.
      this.isRetired = true;
      return err({ code: "NOT_SUPPORTED", what: "its mounts", why: made.error });
    } finally {
      this.#users--;
      if (this.isRetired) this.retire();
    }
  }

  retire(): void {
    this.isRetired = true;
    if (this.#users === 0) for (const open of this.descriptors.splice(0)) closeSync(open);
  }

  /** The error is a clause. */
  async #make(directory: string): Promise<Result<void, string>> {
    const opened = await this.#open();
    if (!opened.ok) return opened;
    const { table, programs } = this.#plan;
    // libmount reads only regular files. Without a name, this one cannot be left behind.
    const path = join(directory, ".template");
    const file = openSync(path, "w", 0o600);
    try {
      unlinkSync(path);
      writeFileSync(file, table);
      const argv = [...this.enter.slice(1), programs.mount, "-anc", "-T", "/proc/self/fd/3"];
      const exit = await captureProgram(programs.nsenter, argv, {
        // As in `mount_all` (script.ts).
        env: { ...BARE_ENVIRONMENT, LIBMOUNT_FORCE_MOUNT2: "always" },
        stdio: ["ignore", "ignore", "pipe", file, "ignore", "ignore", ...this.descriptors],
      });
      if (exit.code === 0) return ok(undefined);
      return err(exit.stderr.replace(/\s+/g, " ").trim() || describeExit(programs.mount, exit));
    } finally {
      closeSync(file);
    }
  }

  /** cat(1) echoes a line once it runs in the new namespace, and exits when its input closes. */
  async #open(): Promise<Result<void, string>> {
    const { unshare } = this.#plan.programs;
    const argv = ["--mount", "--propagation", "slave", "cat"];
    const child = spawn(unshare, argv, { env: BARE_ENVIRONMENT, cwd: "/" });
    const exited = exitOf(child);
    try {
      const echoed = new Promise<undefined>((done) =>
        child.stdout?.once("data", () => done(undefined)),
      );
      child.stdin?.on("error", () => {}).write("\n");
      const exit = await Promise.race([echoed, exited]);
      if (exit !== undefined) return err(describeExit(unshare, exit));
      for (const name of ["ns/mnt", "root"])
        this.descriptors.push(openSync(`/proc/${child.pid}/${name}`, "r"));
      return ok(undefined);
    } finally {
      child.stdin?.destroy();
    }
  }
}
