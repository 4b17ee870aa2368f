/**
 * The files of SECRET volumes, which exist while their container does:
 *
 *   <work directory>/secrets/<container>/files/<number>
 *
 * Like a persistent volume, a file is linked into the sandbox or mounted at an absolute path. The
 * files API follows no link out of a sandbox, and sees no mount. The agent owns all these folders,
 * so a task cannot plant a link in them.
 */

import { chmodSync, chownSync, existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerSpec, VolumeMount } from "../../containerizer/containerizer.ts";
import type { Launch } from "../../core/effect.ts";
import { isSecretVolume } from "../../core/secret-volumes.ts";
import { errnoOf, makeDirectory } from "../../system/files.ts";
import type { Account } from "../../system/types.ts";

/** Not a container: see `kept-secrets.ts`. */
export const KEPT_FOLDER = "kept";

export interface SecretFile {
  readonly path: string;
  readonly containerPath: string;
  /** Undefined while it is a reference. */
  readonly data: Uint8Array | undefined;
}

export function secretFilesOf(
  workDirectory: string,
  { containerId, task }: Pick<Launch, "containerId" | "task">,
): readonly SecretFile[] {
  return (task.container?.volumes ?? []).filter(isSecretVolume).map((volume, at) => ({
    path: join(rootOf(workDirectory), containerId, "files", String(at)),
    containerPath: volume.container_path,
    data: volume.source?.secret?.value?.data,
  }));
}

/** Adds the mounts that make the files visible in the container. */
export function withSecretMounts(spec: ContainerSpec, files: readonly SecretFile[]): ContainerSpec {
  const [first] = files;
  if (first === undefined) return spec;
  const mounts = files
    .filter(({ containerPath }) => containerPath.startsWith("/"))
    .map(
      ({ path, containerPath }): VolumeMount => ({
        containerPath,
        readOnly: true,
        source: { kind: "AGENT", path },
      }),
    );
  return {
    ...spec,
    agentFolders: [...(spec.agentFolders ?? []), { path: dirname(first.path), readOnly: true }],
    volumes: [...(spec.volumes ?? []), ...mounts],
  };
}

/**
 * Who reads the files; undefined is the agent's own user. An image has users of its own and may
 * switch between them, so all may read, and the folder above the mount keeps the host's users out.
 */
export type SecretReader = Account | "IMAGE" | undefined;

export class SecretFiles {
  readonly #root: string;
  /** The containers that have a folder, so that the others cost no system call. */
  readonly #containers: Set<string>;

  constructor(workDirectory: string) {
    this.#root = rootOf(workDirectory);
    this.#containers = new Set(existsSync(this.#root) ? readdirSync(this.#root) : []);
    this.#containers.delete(KEPT_FOLDER);
  }

  /** Includes those of an earlier process. */
  get containers(): readonly string[] {
    return [...this.#containers];
  }

  /** The error is a sentence. */
  write(
    containerId: string,
    files: readonly SecretFile[],
    reader: SecretReader,
  ): Result<void, string> {
    const folder = join(this.#root, containerId);
    this.#containers.add(containerId);
    try {
      makeFolder(this.#root, 0o711);
      makeFolder(folder, reader === "IMAGE" ? 0o700 : 0o711);
      makeFolder(join(folder, "files"), 0o755);
      for (const { path, containerPath, data } of files) {
        if (data === undefined) return err(`the secret at '${containerPath}' has no value`);
        writeFileSync(path, data, { mode: 0o400, flag: "wx" });
        if (reader === "IMAGE") chmodSync(path, 0o444);
        else if (reader !== undefined) chownSync(path, reader.userId, reader.groupId);
      }
      return ok(undefined);
    } catch (cause) {
      return err(`cannot write the task's secrets to ${folder}: ${errnoOf(cause)}`);
    }
  }

  /** The error is a sentence. */
  remove(containerId: string): Result<void, string> {
    if (!this.#containers.delete(containerId)) return ok(undefined);
    const folder = join(this.#root, containerId);
    try {
      rmSync(folder, { recursive: true, force: true });
      return ok(undefined);
    } catch (cause) {
      return err(
        `cannot remove the secrets in ${folder}: ${errnoOf(cause)}; delete the directory manually`,
      );
    }
  }
}

export function rootOf(workDirectory: string): string {
  return join(workDirectory, "secrets");
}

/** Overrides the agent's umask. */
function makeFolder(path: string, mode: number): void {
  makeDirectory(path, mode);
  chmodSync(path, mode);
}
