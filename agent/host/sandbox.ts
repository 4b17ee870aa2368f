/**
 * Sandboxes in Mesos' layout, with `latest` beside them and volumes in them:
 *
 *   <work directory>/slaves/<agent>/frameworks/<framework>/executors/<executor>/runs/<container>
 *
 * The executor of a task group has in its sandbox one for each task, and a link by the task's id:
 *
 *   .../runs/<container>/containers/<task's container>
 *   .../runs/<container>/tasks/<task id>
 *
 * A task's user owns a folder only if the agent creates nothing in it after the task starts. So the
 * agent keeps ownership of an executor's sandbox.
 */

import { randomUUID } from "node:crypto";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readlinkSync,
  renameSync,
  symlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { linkBeneath } from "../containerizer/cgroups/space/beneath.ts";
import type { UserRange } from "../containerizer/containerizer.ts";
import { ownerOf } from "../containerizer/supervisor/users.ts";
import { executorContainer, type RunRow } from "../core/rows.ts";
import type { MountedVolume } from "../core/volumes.ts";
import { errnoOf, makeDirectory } from "../system/files.ts";
import type { Account } from "../system/types.ts";
import { folderNames, makeFolders } from "./folders.ts";
import type { SecretFile } from "./secrets/secret-files.ts";
import { linkVolumes, volumePath } from "./volumes/volumes.ts";

/** Each is a valid folder name. */
export interface SandboxPlace {
  readonly agentId: string;
  readonly frameworkId: string;
  readonly executorId: string;
  readonly containerId: string;
}

export function sandboxPath(workDirectory: string, place: SandboxPlace): string {
  return join(runsPath(workDirectory, place), place.containerId);
}

export function taskSandboxPath(executorSandbox: string, containerId: string): string {
  return join(executorSandbox, "containers", containerId);
}

/** The directory with the run's output; under a custom executor, the executor's sandbox. */
export function outputFolder(workDirectory: string, run: RunRow): string {
  const outer = sandboxPath(workDirectory, { ...run, containerId: executorContainer(run) });
  const isOwn = run.parentId === undefined || run.entrustedBy !== undefined;
  return isOwn ? outer : taskSandboxPath(outer, run.containerId);
}

interface SandboxContent {
  /** Owner; undefined: the agent's own. */
  readonly user: string | undefined;
  /** The id range of the container's user namespace. Undefined: the machine's ids. */
  readonly users: UserRange | undefined;
  readonly volumes: readonly MountedVolume[];
  readonly secrets?: readonly SecretFile[];
}

/** Makes the sandbox of a command task. The error is a sentence. */
export function makeSandbox(
  workDirectory: string,
  place: SandboxPlace,
  content: SandboxContent,
): Result<string, string> {
  const path = sandboxPath(workDirectory, place);
  return guarded(path, () => {
    makeDirectory(path, 0o755);
    return fill(workDirectory, path, content);
  });
}

/** Points `latest` at an existing sandbox, if possible. */
export function linkLatest(workDirectory: string, place: SandboxPlace): void {
  try {
    link(join(runsPath(workDirectory, place), "latest"), place.containerId);
  } catch {
    // The sandbox can still be found by its container's id.
  }
}

/** Creates the sandbox of a group's executor. Keeps an existing one, which tasks may be using. */
export function makeExecutorSandbox(
  workDirectory: string,
  place: SandboxPlace,
  content: SandboxContent,
): Result<string, string> {
  const path = sandboxPath(workDirectory, place);
  return guarded(path, () => {
    if (existsSync(join(path, "tasks"))) return ok(path);
    makeDirectory(join(path, "containers"), 0o755);
    const account = accountOf(content);
    const linked = linkVolumes(workDirectory, path, { volumes: content.volumes, account });
    if (!linked.ok) return linked;
    mkdirSync(join(path, "tasks"), { mode: 0o755 });
    link(join(runsPath(workDirectory, place), "latest"), place.containerId);
    return ok(path);
  });
}

/** Makes the sandbox of one task in its executor's. */
export function makeTaskSandbox(
  workDirectory: string,
  place: {
    readonly executorSandbox: string;
    readonly containerId: string;
    readonly taskId: string;
  },
  content: SandboxContent,
): Result<string, string> {
  const { executorSandbox, containerId, taskId } = place;
  const path = taskSandboxPath(executorSandbox, containerId);
  return guarded(path, () => {
    makeDirectory(path, 0o755);
    link(join(executorSandbox, "tasks", taskId), `../containers/${containerId}`);
    return fill(workDirectory, path, content);
  });
}

/** Hands the folder to its user only after the agent has finished writing to it. */
function fill(
  workDirectory: string,
  path: string,
  content: SandboxContent,
): Result<string, string> {
  const account = accountOf(content);
  const linked = linkVolumes(workDirectory, path, { volumes: content.volumes, account });
  if (!linked.ok) return linked;
  for (const secret of content.secrets ?? []) {
    const names = folderNames(secret.containerPath);
    // An absolute path needs a mount in the container.
    if (names === undefined) continue;
    makeFolders(path, names.slice(0, -1), account);
    // An interrupted launch may have left the link.
    link(join(path, ...names), secret.path);
  }
  if (account !== undefined) chownSync(path, account.userId, account.groupId);
  // Keep other users' tasks out.
  chmodSync(path, 0o700);
  return ok(path);
}

/**
 * For a restart: the links in a sandbox are absolute, so they lead to the old copy if the work
 * directory has moved. The task owns the sandbox by now, so no link in it is followed.
 */
export function relinkSandbox(
  workDirectory: string,
  path: string,
  content: SandboxContent,
): Result<string, string> {
  const account = accountOf(content);
  const relink = (containerPath: string, target: string): Result<void, string> => {
    const names = folderNames(containerPath);
    return names ? linkBeneath(path, names, { target, account }) : ok(undefined);
  };
  for (const volume of content.volumes) {
    const target = volumePath(workDirectory, volume);
    if (!target.ok) return target;
    if (!existsSync(target.value)) return err(`the volume ${target.value} is missing`);
    const linked = relink(volume.containerPath, target.value);
    if (!linked.ok)
      return err(
        `cannot link the volume '${volume.persistenceId}' at ${join(path, volume.containerPath)}: ${linked.error}`,
      );
  }
  // A task may have replaced a secret's link with a file of its own, and then keeps that.
  for (const secret of content.secrets ?? []) relink(secret.containerPath, secret.path);
  return ok(path);
}

/** URIs are fetched after the link to a secret is made, and may bring a file of the same name. */
export function isSecretReplaced(
  sandbox: string,
  secret: { readonly containerPath: string; readonly path: string },
): boolean {
  const names = folderNames(secret.containerPath);
  try {
    return names !== undefined && readlinkSync(join(sandbox, ...names)) !== secret.path;
  } catch {
    return true;
  }
}

/** Undefined for a user that the containerizer will refuse, so the owner stays unchanged. */
function accountOf({ user, users }: SandboxContent): Account | undefined {
  const found = ownerOf(user, users);
  return found.ok ? found.value : undefined;
}

/** A rename replaces the link atomically. */
function link(path: string, target: string): void {
  const fresh = join(dirname(path), `.${randomUUID()}`);
  symlinkSync(target, fresh);
  renameSync(fresh, path);
}

function guarded(path: string, make: () => Result<string, string>): Result<string, string> {
  try {
    return make();
  } catch (cause) {
    return err(`cannot create the sandbox ${path}: ${errnoOf(cause)}`);
  }
}

function runsPath(workDirectory: string, place: SandboxPlace): string {
  return join(executorsPath(workDirectory, place), place.executorId, "runs");
}

export function executorsPath(
  workDirectory: string,
  { agentId, frameworkId }: Pick<SandboxPlace, "agentId" | "frameworkId">,
): string {
  return join(workDirectory, "slaves", agentId, "frameworks", frameworkId, "executors");
}
