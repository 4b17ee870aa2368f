/**
 * The parent cgroup of the containers on spare CPUs. With `cpu.idle`, the kernel runs them only
 * when nothing else wants a CPU. That setting counts only among siblings, so the parent is at the
 * top of the tree: inside `rimrock`, it would compete at full weight with Docker's containers.
 */

import { existsSync, readFileSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors } from "../../system/files.ts";
import { describeLaunchError, type LaunchError } from "../containerizer.ts";
import { signalProcess } from "../supervisor/isolation.ts";
import { writeCgroupFile } from "./cgroup-file.ts";
import { processesIn } from "./controllers/freezer.ts";
import { directoryOf, type Hierarchy, parseMounts } from "./hierarchy.ts";
import { delegatedRoot, isSystemdTree, makeIdle } from "./systemd-scope.ts";
import { createCgroup } from "./tree.ts";

const PLAIN = "rimrock-spare";
/** With a dash, systemd would put it inside rimrock.slice. */
const SLICE = "rimrockspare.slice";
const SCOPE = "rimrock-spare.scope";

/** The cgroup in which the cgroups containerizer creates them. */
export function spareRoot(hierarchy: Hierarchy): string {
  return isSystemdTree(hierarchy) ? `${SLICE}/${SCOPE}/tasks` : PLAIN;
}

export interface WithSpare {
  /** The error says why the agent cannot run containers on spare CPUs. */
  readonly spare?: Result<SpareParent, string> | undefined;
}

export class SpareParent {
  readonly #hierarchy: Hierarchy;
  readonly #name: string;
  readonly #dockerDriver: string | undefined;
  readonly #log: ((line: string) => void) | undefined;
  #delegation: Promise<Result<unknown, string>> | undefined;
  #launches = 0;
  /** Saves other containers the attempt to remove it. */
  #mayExist: boolean;

  constructor(
    hierarchy: Hierarchy,
    { dockerDriver, log }: { dockerDriver?: string; log?: (line: string) => void },
  ) {
    this.#hierarchy = hierarchy;
    this.#name = isSystemdTree(hierarchy) ? SLICE : PLAIN;
    this.#dockerDriver = dockerDriver;
    this.#log = log;
    this.#mayExist = this.#inAllTrees().some(existsSync);
  }

  /** Docker's `CgroupParent`. */
  get dockerName(): string {
    return this.#dockerDriver === "systemd" ? this.#name : `/${this.#name}`;
  }

  /** Calls `launch` once the parent is idle. */
  async launching<T>(
    launch: () => Promise<Result<T, LaunchError>>,
  ): Promise<Result<T, LaunchError>> {
    this.#launches++;
    this.#mayExist = true;
    try {
      const delegated = await this.#delegate();
      const idle = delegated.ok ? this.#setIdle() : delegated;
      if (!idle.ok) return err({ code: "NOT_SUPPORTED", what: "spare CPUs", why: idle.error });
      const launched = await launch();
      // If the empty parent was removed meanwhile, the launch has created it without the setting.
      const again = this.#setIdle();
      if (!again.ok) this.#log?.(`tasks on spare CPUs may slow down others: ${again.error}`);
      return launched;
    } finally {
      this.#launches--;
    }
  }

  /** Empty unless the Docker container is here. */
  dockerProcesses(dockerId: string): readonly number[] {
    const child = this.#dockerDriver === "systemd" ? `docker-${dockerId}.scope` : dockerId;
    return this.#mayExist ? processesIn(join(this.#directory(), child)) : [];
  }

  /** Kills a Docker container if it is here. Exiting takes CPU time, which it might never get. */
  killDocker(dockerId: string): void {
    for (const pid of this.dockerProcesses(dockerId)) {
      signalProcess(pid, "SIGKILL");
      writeCgroupFile(directoryOf(this.#hierarchy, "cpu", ""), "cgroup.procs", pid);
    }
  }

  /** Removes the parent if it is empty. A slice is left to systemd. */
  release(): void {
    if (!this.#mayExist || this.#launches > 0 || this.#name === SLICE) return;
    const directories = this.#inAllTrees();
    for (const directory of directories) ignoreErrors(() => rmdirSync(directory));
    // Docker removes a container from one tree after another, so some may not be empty yet.
    this.#mayExist = directories.some(existsSync);
  }

  /** The scope costs a process, so the first launch creates it. */
  async #delegate(): Promise<Result<unknown, string>> {
    if (this.#name !== SLICE) return ok(undefined);
    this.#delegation ??= makeIdle(SLICE).then((idle) =>
      idle.ok ? delegatedRoot({ unit: SCOPE, slice: SLICE, log: this.#log }) : idle,
    );
    const delegated = await this.#delegation;
    if (!delegated.ok) this.#delegation = undefined;
    return delegated;
  }

  #setIdle(): Result<void, string> {
    const created = createCgroup(this.#hierarchy, this.#name);
    const written = created.ok ? writeCgroupFile(this.#directory(), "cpu.idle", 1) : created;
    return written.ok ? written : err(describeLaunchError(written.error));
  }

  /** Docker also creates the parent in trees that the agent does not use. */
  #inAllTrees(): readonly string[] {
    const mounts = parseMounts(readFileSync("/proc/self/mountinfo", "utf8"));
    return mounts.map(({ directory }) => join(directory, this.#name));
  }

  #directory(): string {
    return directoryOf(this.#hierarchy, "cpu", this.#name);
  }
}
