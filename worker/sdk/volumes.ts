/** Lists, copies and deletes the persistent volumes of services. Use it as `operator.volumes`. */

import { REQUEST_BYTES } from "../protocol/limits.ts";
import type { Page, PageRequest } from "../protocol/services/answers.ts";
import type {
  Uploaded,
  Volume,
  VolumeFilter,
  Volumes as VolumeList,
  VolumeUse,
} from "../protocol/services/volumes.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/**
 * Every method rejects with a `SchedulerError` on failure. `id` is a volume's id or name, or the id
 * of a service with one volume.
 */
export class Volumes extends RouteGroup {
  list(options: VolumeFilter & PageRequest & CallOptions = {}): Promise<Page<"volumes", Volume>> {
    return this.routes.call("GET /volumes", options);
  }

  /** With `use`, it rejects unless the caller may do that now. */
  get(id: string, options: { use?: VolumeUse } & CallOptions = {}): Promise<Volume> {
    return this.routes.call("GET /volumes/volume", { ...options, id });
  }

  /** Asks for one instance's volumes on the agent with that id, empty and detached. */
  create(
    service: string,
    options: { agent: string; member?: number | undefined } & CallOptions,
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/create", { ...options, service });
  }

  /** Gives detached volumes to their service, and detaches those of the stopped `instance`. */
  attach(
    id: string,
    options: { instance?: string | undefined } & CallOptions = {},
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/attach", { ...options, id });
  }

  delete(
    ids: readonly string[],
    options: { plan?: boolean } & CallOptions = {},
  ): Promise<VolumeList> {
    return this.routes.call("POST /volumes/delete", { ...options, id: ids });
  }

  /** A gzipped tar archive. If the agent fails halfway, it lacks gzip's trailer. No time limit. */
  async download(
    id: string,
    { live, signal = new AbortController().signal }: { live?: boolean } & CallOptions = {},
  ): Promise<ReadableStream<Uint8Array>> {
    const { body } = await this.routes.open("GET /volumes/archive", { id, live, signal });
    return body ?? new Blob([]).stream();
  }

  /** Replaces the content with a tar archive, gzipped or not: all or nothing. No time limit. */
  async upload(
    name: string,
    archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    { signal = new AbortController().signal }: CallOptions = {},
  ): Promise<Uploaded> {
    const { id } = await this.get(name, { use: "upload", signal });
    const upload = crypto.randomUUID();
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
      for (let from = 0; from < piece.length; ) {
        if (length === part.length) await send({ more: true });
        const taken = piece.subarray(from, from + part.length - length);
        part.set(taken, length);
        [from, length] = [from + taken.length, length + taken.length];
      }
    }
    return await send({ more: false });
  }
}
