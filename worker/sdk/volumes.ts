/** Lists, copies and deletes the persistent volumes of services. Use it as `operator.volumes`. */

import { REQUEST_BYTES } from "../protocol/limits.ts";
import type { PageRequest } from "../protocol/services/answers.ts";
import type { BackupRequest, BackupTask } from "../protocol/services/backups.ts";
import type {
  Linked,
  RenamePlan,
  VolumeLink,
  VolumeRename,
} from "../protocol/services/volume-rename.ts";
import type {
  Uploaded,
  Volume,
  VolumeFilter,
  Volumes as VolumeList,
  VolumePage,
  VolumeUsage,
  VolumeUse,
} from "../protocol/services/volumes.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/**
 * Keeps each response alive as long as its body. Node's `fetch` cancels an unread body when the
 * response is garbage-collected, and a caller that reads the body later finds it empty.
 */
const responseOfBody = new WeakMap<ReadableStream<Uint8Array>, Response>();

/**
 * `operator.volumes`: manages the persistent volumes of services. `id` is a volume's ID or name, or
 * the ID of a service that has only one volume.
 */
export class Volumes extends RouteGroup {
  /** Returns one page of volumes. */
  list(options: VolumeFilter & PageRequest & CallOptions = {}): Promise<VolumePage> {
    return this.routes.call("GET /volumes", options);
  }

  /** Returns a volume. With `use`, rejects unless the caller can perform that action on it now. */
  get(id: string, options: { use?: VolumeUse } & CallOptions = {}): Promise<Volume> {
    return this.routes.call("GET /volumes/volume", { ...options, id });
  }

  /** Asks a volume's agent how much disk space it uses. */
  usage(id: string, options: CallOptions = {}): Promise<VolumeUsage> {
    return this.routes.call("GET /volumes/usage", { ...options, id });
  }

  /** Creates empty, detached volumes for one instance of a service on the agent with ID `agent`. */
  create(
    service: string,
    options: {
      agent: string;
      avoid?: string | undefined;
      member?: number | undefined;
      temporary?: boolean;
      plan?: boolean;
    } & CallOptions,
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/create", { ...options, service });
  }

  /**
   * Attaches detached volumes to their service. If the stopped `instance` is given, its current
   * volumes are detached.
   */
  attach(
    id: string,
    options: {
      instance?: string | undefined;
      source?: "delete" | "keep" | undefined;
      moved?: boolean | undefined;
    } & CallOptions = {},
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/attach", { ...options, id });
  }

  /**
   * The first step of `renameVolume`: creates the temporary volume with the new name. Fill it with
   * `link`, and attach it with the option `source`. With `plan`, this only checks the rename.
   */
  startRename(
    rename: VolumeRename & { plan?: boolean; unlinked?: boolean } & CallOptions,
  ): Promise<RenamePlan> {
    return this.routes.call("POST /volumes/rename", rename);
  }

  /** Replaces a volume's files with hard links to another's on its agent. There is no timeout. */
  link(
    id: string,
    { signal = new AbortController().signal, ...link }: Omit<VolumeLink, "id"> & CallOptions,
  ): Promise<Linked> {
    return this.routes.call("POST /volumes/link", { ...link, id, signal });
  }

  /**
   * Stops the tasks that use the volumes which attaching `id` would replace, and returns those.
   * The tasks start again when `id` is attached or deleted, or 60 s after the last call; in that
   * case, a temporary volume can no longer be attached.
   */
  pause(
    id: string,
    options: { instance?: string | undefined } & CallOptions = {},
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/pause", { ...options, id });
  }

  /** Deletes unused volumes with their data. With `plan`, only reports what would be deleted. */
  delete(
    ids: readonly string[],
    options: { plan?: boolean; temporary?: boolean | undefined } & CallOptions = {},
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/delete", { ...options, id: ids });
  }

  /** Starts to back up a service, list its backups, or restore one into empty volumes. */
  startBackupTask(request: BackupRequest & CallOptions): Promise<BackupTask> {
    return this.routes.call("POST /volumes/backup-tasks", request);
  }

  /** Returns such a task, until two minutes after its end. */
  getBackupTask(id: string, options: CallOptions = {}): Promise<BackupTask> {
    return this.routes.call("GET /volumes/backup-tasks", { ...options, id });
  }

  /**
   * Downloads a volume as a gzipped tar archive; `live` allows this while it is in use. If the
   * agent fails partway, the archive lacks the gzip trailer. There is no timeout.
   */
  async download(
    id: string,
    { live, signal = new AbortController().signal }: { live?: boolean } & CallOptions = {},
  ): Promise<ReadableStream<Uint8Array>> {
    const response = await this.routes.open("GET /volumes/archive", { id, live, signal });
    if (response.body === null) return new Blob([]).stream();
    responseOfBody.set(response.body, response);
    return response.body;
  }

  /**
   * Replaces a volume's contents with a tar archive, which may be gzipped. If the upload fails, the
   * volume is unchanged. There is no timeout.
   */
  async upload(
    name: string,
    archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    { signal = new AbortController().signal }: CallOptions = {},
  ): Promise<Uploaded> {
    const { id } = await this.get(name, { use: "upload", signal });
    const upload = this.routes.timing.uuid();
    const part = new Uint8Array(REQUEST_BYTES);
    let [offset, length] = [0, 0];
    const send = async ({ more }: { more: boolean }): Promise<Uploaded> => {
      const query = { id, upload, offset, more, signal };
      const response = await this.routes.open(
        "PUT /volumes/archive",
        query,
        part.subarray(0, length),
      );
      [offset, length] = [offset + length, 0];
      return JSON.parse(await response.text());
    };
    for await (const piece of archive) {
      for (let from = 0; from < piece.length;) {
        if (length === part.length) await send({ more: true });
        const taken = piece.subarray(from, from + part.length - length);
        part.set(taken, length);
        [from, length] = [from + taken.length, length + taken.length];
      }
    }
    return await send({ more: false });
  }
}
