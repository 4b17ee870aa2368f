/**
 * Downloads, uploads, links and measures volumes. The master's side has authorized these calls.
 *
 * An upload is unpacked beside the volume, and replaces it only once it is complete and on disk.
 * It may come in several calls, because a request to a Worker has a limited size.
 */

import { statSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { agentErrors, volumeErrors } from "../../worker/api/agent-errors.ts";
import type { Answer, ErrorAnswer } from "../../worker/api/answer.ts";
import { REQUEST_BYTES } from "../../worker/protocol/limits.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type { Linked } from "../../worker/protocol/services/volume-rename.ts";
import type { Uploaded, VolumeUsage } from "../../worker/protocol/services/volumes.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { findBeneath, namesOf } from "../containerizer/cgroups/space/beneath.ts";
import { measureFolder } from "../containerizer/disk-watch.ts";
import { type VolumeName, volumeKey } from "../core/rows.ts";
import type { LinkedRequest } from "../host/link/linked-call.ts";
import type { Log } from "../host/log.ts";
import { packFolder, type Unpacked, unpackArchive } from "../host/volumes/volume-archive.ts";
import { hasRest, linkFiles, moveOut } from "../host/volumes/volume-links.ts";
import {
  makeScratchFolder,
  makeVolume,
  replaceVolume,
  volumePath,
} from "../host/volumes/volumes.ts";
import { makeDirectory } from "../system/files.ts";
import { removeTree, runProgram } from "../system/programs.ts";
import type { AgentAnswer } from "./exchange.ts";

/** An upload whose next part does not come in this time is dropped. */
const IDLE_MS = 300_000;
/** A measurement is reused, so that a polling client keeps the disk busy for 1% of the time. */
const REUSE_FACTOR = 100;
const REUSE_MAX_MS = 600_000;

export interface VolumeFacts {
  readonly workDirectory: string;
  readonly log: Log;
  stateOf(volume: VolumeName): "RECOVERING" | "MISSING" | "IN_USE" | "IDLE";
}

type Call = Pick<LinkedRequest, "body" | "signal">;

interface Upload {
  readonly key: string;
  readonly scratch: string;
  readonly input: PassThrough;
  readonly unpacked: Promise<Result<Unpacked, string>>;
  received: number;
  /** Undefined while a part is being received. */
  idle: NodeJS.Timeout | undefined;
}

export class VolumeTransfers {
  readonly #facts: VolumeFacts;
  /** By `volumeKey`. A new upload ends the one before. */
  readonly #uploads = new Map<string, Upload>();
  /** Bytes, by folder. */
  readonly #measured = new Map<string, Promise<number | undefined>>();

  constructor(facts: VolumeFacts) {
    this.#facts = facts;
  }

  async answer(asked: link.VolumeCall, call: Call): Promise<AgentAnswer> {
    const volume = { role: asked.role, persistenceId: asked.measured_id ?? asked.persistence_id };
    if (asked.link !== undefined) return await this.#link(asked.role, asked.link, call.signal);
    if (asked.measured_id !== undefined) return await this.#measure(volume);
    if (asked.upload === undefined) return this.#download(volume, asked);
    const answer = await this.#takePart(volume, asked.upload, call);
    // The platform may lose the response to a request that is not read to its end.
    if (answer.status !== 200) await skipRest(call.body);
    return answer;
  }

  #refusal(volume: VolumeName, { is_live }: { is_live?: boolean } = {}) {
    const state = this.#facts.stateOf(volume);
    if (state === "RECOVERING") return agentErrors.RECOVERING();
    if (state === "MISSING") return volumeErrors.VOLUME_MISSING(volume.persistenceId);
    return state === "IN_USE" && !is_live ? volumeErrors.VOLUME_IN_USE() : undefined;
  }

  async #measure(volume: VolumeName): Promise<Answer> {
    const refused = this.#refusal(volume, { is_live: true });
    if (refused !== undefined) return refused;
    const folder = volumePath(this.#facts.workDirectory, volume);
    if (!folder.ok) return volumeErrors.VOLUME_FAILED(folder.error);
    const { value: path } = folder;
    const startMs = performance.now();
    const forgetLater = (): void => {
      const ms = Math.min(REUSE_MAX_MS, REUSE_FACTOR * (performance.now() - startMs));
      setTimeout(() => this.#measured.delete(path), ms).unref();
    };
    if (!this.#measured.has(path))
      this.#measured.set(path, measureFolder(path).finally(forgetLater));
    const bytes = await this.#measured.get(path);
    if (bytes === undefined) return volumeErrors.VOLUME_FAILED(`du cannot measure ${path}`);
    return json({ used_mb: bytes / 1_048_576 });
  }

  async #link(role: string, asked: link.VolumeLink, signal: AbortSignal): Promise<Answer> {
    // The master offers a new volume before the agent has heard of it.
    if (asked.is_probe && this.#facts.stateOf({ role, persistenceId: asked.id }) === "MISSING")
      return volumeErrors.VOLUME_PENDING(asked.id);
    const scratch = makeScratchFolder(this.#facts.workDirectory);
    if (!scratch.ok) return volumeErrors.VOLUME_FAILED(scratch.error);
    try {
      const linked = await this.#linkIn(scratch.value, role, asked, signal);
      return linked.ok ? json(linked.value) : volumeErrors.LINK_REFUSED(linked.error);
    } finally {
      void removeTree(scratch.value);
    }
  }

  async #linkIn(
    scratch: string,
    role: string,
    asked: link.VolumeLink,
    signal: AbortSignal,
  ): Promise<Result<Linked, string>> {
    const { id, from_role = role, from_id, base_id, from_folder = "", to_folder = "" } = asked;
    const { workDirectory, stateOf, log } = this.#facts;
    const [from, names] = [namesOf(from_folder), namesOf(to_folder)];
    if (!from || !names) return err("a folder must be a relative path inside its volume");
    const volume = { role, persistenceId: id };
    const inputs = [
      ...(from_id ? [{ role: from_role, persistenceId: from_id }] : []),
      ...(from_id && base_id ? [{ role, persistenceId: base_id }] : []),
    ];
    const removesFolder = !from_id && names.length > 0;
    const whyUnavailable = (): string | undefined => {
      const isReady = (it: VolumeName) =>
        stateOf(it) === "IDLE" || ((removesFolder || asked.is_probe) && stateOf(it) === "IN_USE");
      const busy = [volume, ...inputs].find((it) => !isReady(it));
      if (busy && stateOf(busy) === "RECOVERING") return "the agent is still starting";
      return busy && `the volume '${busy.persistenceId}' is in use, or is not on this agent`;
    };
    const early = whyUnavailable();
    if (early) return err(early);
    const folders: string[] = [];
    for (const it of [volume, ...inputs]) {
      const folder = makeVolume(workDirectory, it);
      if (!folder.ok) return folder;
      folders.push(folder.value);
    }
    const [[own = "", path, base], data] = [folders, join(scratch, "data")];
    const found = findBeneath(path ?? own, from);
    // A volume that is cut down to a folder that it lacks ends up empty.
    const keepsNothing = from_id === id && !found.ok && found.error === "ENOENT";
    if (path === undefined || keepsNothing) {
      if (asked.is_probe) return ok({ has_rest: false });
      makeDirectory(data, 0o755);
      const removed = removesFolder
        ? moveOut({ volume: own, names }, scratch)
        : replaceVolume(workDirectory, volume, data);
      return removed.ok ? ok({ has_rest: false }) : removed;
    }
    if (!found.ok) return err(`the volume has no folder '${from_folder}' (${found.error})`);
    if (!found.value.isFolder && names.length === 0)
      return err(`'${from_folder}' is a file, so it cannot become a whole volume`);
    const source = { volume: path, names: from };
    const has_rest = hasRest(source);
    if (asked.is_probe) return ok({ has_rest });
    const linked = await linkFiles(source, { scratch, base, names }, signal);
    const synced = linked.ok
      ? await runProgram(["sync", "-f", scratch], { directory: scratch })
      : linked;
    if (!synced.ok) return synced;
    // Nothing is awaited from here on, so no task can start between the check and the swap.
    const late = signal.aborted ? "the request was canceled" : whyUnavailable();
    const replaced = late ? err(late) : replaceVolume(workDirectory, volume, data);
    if (!replaced.ok) return replaced;
    log(`linked the files of volume ${from_id} into volume ${id}`);
    return ok({ has_rest });
  }

  #download(volume: VolumeName, asked: link.VolumeCall): AgentAnswer {
    const { workDirectory, log } = this.#facts;
    const refused = this.#refusal(volume, asked);
    if (refused !== undefined) return refused;
    const folder = makeVolume(workDirectory, volume);
    if (!folder.ok) return volumeErrors.VOLUME_FAILED(folder.error);
    const { value: path } = folder;
    const { ino } = statSync(path);
    const verify = (): void => {
      if (this.#refusal(volume, asked) || statSync(path).ino !== ino)
        throw new Error("the volume was mounted, replaced or deleted during the transfer");
    };
    return {
      status: 200,
      headers: { "Content-Type": "application/gzip" },
      async *pieces(signal) {
        try {
          yield* packFolder(path, { mayChange: asked.is_live === true, signal, verify });
        } catch (cause) {
          // The caller sees an archive without its end.
          if (!signal.aborted)
            log(`the download of volume ${volume.persistenceId} failed: ${cause}`);
        }
      },
    };
  }

  async #takePart(volume: VolumeName, part: link.VolumeUpload, call: Call): Promise<Answer> {
    const upload = this.#uploadOf(volume, part);
    if ("status" in upload) return upload;
    const { input } = upload;
    clearTimeout(upload.idle);
    upload.idle = undefined;
    const isFed = await feed(upload, call);
    if (isFed && part.more) {
      upload.idle = setTimeout(() => this.#drop(volume, upload), IDLE_MS).unref();
      return json({ received: upload.received });
    }
    if (isFed) input.end();
    else input.destroy();
    try {
      return await this.#commit(volume, upload, call.signal);
    } finally {
      this.#drop(volume, upload);
    }
  }

  #uploadOf(volume: VolumeName, part: link.VolumeUpload): Upload | ErrorAnswer {
    const { key, offset, size_mb: sizeMb, keeps_set_id: keepsSetId = false } = part;
    const known = this.#uploads.get(volumeKey(volume));
    const refused = this.#refusal(volume);
    if (known !== undefined && (refused || offset === 0)) this.#drop(volume, known);
    if (refused !== undefined) return refused;
    if (offset > 0) {
      const isNext = known?.key === key && known.received === offset && known.idle !== undefined;
      return isNext ? known : volumeErrors.UPLOAD_UNKNOWN(offset);
    }
    const scratch = makeScratchFolder(this.#facts.workDirectory);
    if (!scratch.ok) return volumeErrors.VOLUME_FAILED(scratch.error);
    const input = new PassThrough();
    const unpacked = unpackArchive(input, join(scratch.value, "data"), { sizeMb, keepsSetId });
    // After a failure nothing reads the input, and a write would wait forever.
    void unpacked.then(() => input.destroy());
    const upload = { key, scratch: scratch.value, input, unpacked, received: 0, idle: undefined };
    this.#uploads.set(volumeKey(volume), upload);
    return upload;
  }

  async #commit(volume: VolumeName, upload: Upload, signal: AbortSignal): Promise<Answer> {
    const { scratch, received } = upload;
    const unpacked = await upload.unpacked;
    const isCurrent = (): boolean => this.#uploads.get(volumeKey(volume)) === upload;
    if (!isCurrent()) return volumeErrors.UPLOAD_UNKNOWN(received);
    if (!unpacked.ok) return volumeErrors.ARCHIVE_REFUSED(unpacked.error);
    const synced = await runProgram(["sync", "-f", scratch], { directory: scratch });
    // Nothing is awaited from here on, so no task can start between the check and the swap.
    if (!isCurrent() || signal.aborted) return volumeErrors.UPLOAD_UNKNOWN(received);
    const refused = this.#refusal(volume);
    if (refused !== undefined) return refused;
    const replaced = synced.ok
      ? replaceVolume(this.#facts.workDirectory, volume, join(scratch, "data"))
      : err(synced.error);
    if (!replaced.ok) return volumeErrors.VOLUME_FAILED(replaced.error);
    this.#facts.log(
      `replaced the contents of volume ${volume.persistenceId} with an upload of ${received} bytes`,
    );
    return json({ received, ...unpacked.value });
  }

  #drop(volume: VolumeName, upload: Upload): void {
    if (this.#uploads.get(volumeKey(volume)) === upload) this.#uploads.delete(volumeKey(volume));
    clearTimeout(upload.idle);
    upload.input.destroy();
    void upload.unpacked.then(() => removeTree(upload.scratch));
  }
}

/** False if the caller has left, or the upload has failed. */
async function feed(upload: Upload, { body, signal }: Call): Promise<boolean> {
  const { input } = upload;
  // A `for await` that is left early would close the body, whose rest is still to be skipped.
  const pieces = body[Symbol.asyncIterator]();
  while (!input.destroyed) {
    const next = await pieces.next();
    if (next.done) return !signal.aborted && !input.destroyed;
    upload.received += next.value.length;
    if (input.write(next.value) || input.destroyed) continue;
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        input.off("drain", wake).off("close", wake);
        resolve();
      };
      input.on("drain", wake).on("close", wake);
    });
  }
  return false;
}

async function skipRest(body: Call["body"]): Promise<void> {
  let bytes = 0;
  for await (const { length } of body) {
    bytes += length;
    if (bytes > REQUEST_BYTES) return;
  }
}

function json(body: Uploaded | VolumeUsage | Linked): Answer {
  const headers = { "Content-Type": "application/json" };
  return { status: 200, headers, body: JSON.stringify(body) };
}
