/**
 * PID namespaces shared by a group. A namespace dies with its init, so init cannot belong to a
 * container. It is a separate shell, outside their cgroups, that only reaps orphans.
 *
 *   <id>.processes     the group whose namespace the container is in
 *   <group>.holder     identifies init, which exits within a minute of this file's removal,
 *                      so that it ends even if the agent never returns
 */
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { fileError, ignoreErrors, readIfReadable, writePrivate } from "../../system/files.ts";
import { type ContainerId, containerId, type LaunchError } from "../containerizer.ts";
import { isAlive } from "../supervisor/ends.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import { signalProcess } from "../supervisor/isolation.ts";
import { bootId, readProcess } from "../supervisor/process-table.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";

/** Forks init and prints its PID. Argument: the holder file. */
const HOLD = `set -f
cd /
setsid sh -c 'while sleep 60; [ -e "$1" ]; do :; done' rimrock-group "$1" \
  </dev/null >/dev/null 2>&1 &
echo "$!"`;

export class GroupProcesses {
  readonly #runtimeDirectory: string;
  readonly #members = new Map<ContainerId, Set<ContainerId>>();

  constructor(runtimeDirectory: string) {
    this.#runtimeDirectory = runtimeDirectory;
  }

  /** Returns the namespace's init, starting it for the group's first container. */
  join(groupId: ContainerId, id: ContainerId): Result<ProcessIdentity, LaunchError> {
    const path = this.#pathOf(id, "processes");
    try {
      writeFileSync(path, groupId, { mode: 0o600 });
      this.#add(groupId, id);
      const known = this.#holder(groupId);
      return known === undefined ? this.#start(groupId) : ok(known);
    } catch (cause) {
      return err(fileError("write", path, cause));
    }
  }

  recover(id: ContainerId): void {
    const groupId = containerId(readIfReadable(this.#pathOf(id, "processes")) ?? "");
    if (groupId.ok) this.#add(groupId.value, id);
  }

  delete(id: ContainerId): void {
    for (const [groupId, members] of [...this.#members]) {
      if (!members.delete(id) || members.size > 0) continue;
      this.#members.delete(groupId);
      const holder = this.#holder(groupId);
      if (holder !== undefined) signalProcess(holder.pid, "SIGKILL");
      ignoreErrors(() => rmSync(this.#pathOf(groupId, "holder"), { force: true }));
    }
  }

  #add(groupId: ContainerId, id: ContainerId): void {
    this.#members.set(groupId, (this.#members.get(groupId) ?? new Set()).add(id));
  }

  #start(groupId: ContainerId): Result<ProcessIdentity, LaunchError> {
    const path = this.#pathOf(groupId, "holder");
    const argv = ["--pid", findProgram("sh") ?? "sh", "-c", HOLD, "sh", path];
    const { stdout, stderr, error } = spawnSync(findProgram("unshare") ?? "unshare", argv, {
      encoding: "utf8",
      env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" },
      cwd: "/",
    });
    const pid = Number(stdout);
    const process = pid > 0 ? readProcess(pid) : undefined;
    if (process === undefined) {
      const why = `the namespace's init process did not start (${error?.message ?? stderr.trim()})`;
      return err({ code: "NOT_SUPPORTED", what: "the task group's shared PID namespace", why });
    }
    const holder = { bootId: bootId(), pid, startTicks: process.startTicks };
    const written = writePrivate(path, JSON.stringify(holder));
    if (written.ok) return ok(holder);
    signalProcess(pid, "SIGKILL");
    return written;
  }

  /** Undefined if there is no init, or it has died and taken the namespace with it. */
  #holder(groupId: ContainerId): ProcessIdentity | undefined {
    const path = this.#pathOf(groupId, "holder");
    return ignoreErrors(() => {
      // Written by `#start`; a crash may have torn it.
      const holder: ProcessIdentity = JSON.parse(readFileSync(path, "utf8"));
      return isAlive(holder) ? holder : undefined;
    });
  }

  #pathOf(id: ContainerId, suffix: "processes" | "holder"): string {
    return join(this.#runtimeDirectory, `${id}.${suffix}`);
  }
}
