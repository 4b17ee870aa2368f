/**
 * The built images and uploads of a backup, as gzip files in the directory FILE.blobs. Backups in
 * one directory share them by hard links, so deleting a backup frees what only it has used.
 */

import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { pipeline, type Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { createGunzip } from "node:zlib";
import { DIGEST } from "../../../../worker/protocol/files/blobs.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { OperationError } from "../../../../worker/sdk/operation.ts";
import { Uploader } from "../../../publish/build/upload.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { localContext } from "../../toolkit/local-context.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import type { BlobName } from "./inventory.ts";

const SUFFIX = ".blobs";
const PART_TIMEOUT_MS = 600_000;

export class SavedBlobs {
  readonly #context: CommandContext;
  readonly directory: string;
  /** The paths of the files whose content has been verified. */
  readonly #intact = new Set<string>();

  constructor(context: CommandContext, backupFile: string) {
    this.#context = context;
    this.directory = backupFile + SUFFIX;
  }

  /** False if the cluster lacks the blob, or one of its layers. */
  async save(blob: BlobName): Promise<boolean> {
    const [path, known] = [join(this.directory, fileNameOf(blob)), await this.#find(blob)];
    if (known !== path) {
      fs.mkdirSync(this.directory, { recursive: true, mode: 0o700 });
      fs.rmSync(path, { force: true });
      // Some file systems have no hard links.
      if (known) await fs.promises.link(known, path).catch(() => fs.copyFileSync(known, path));
      else if (!(await this.#download(blob, path))) return false;
      this.#intact.add(path);
    }
    return await allOf(await layersOf(blob, path), (it) => this.save(it));
  }

  /** Deletes what only an overwritten backup has used. Returns the number of files left. */
  removeUnused(): number {
    if (!fs.existsSync(this.directory)) return 0;
    const names = fs.readdirSync(this.directory).filter((it) => /^\w{16}-\w{64}\.gz$/.test(it));
    const paths = names.map((name) => join(this.directory, name));
    for (const path of paths) if (!this.#intact.has(path)) fs.rmSync(path);
    return paths.filter((path) => this.#intact.has(path)).length;
  }

  async has(blob: BlobName): Promise<boolean> {
    const path = await this.#find(blob);
    return path !== undefined && (await allOf(await layersOf(blob, path), (it) => this.has(it)));
  }

  /** Returns whether the cluster has the blob afterwards. An image follows its layers. */
  async upload(blob: BlobName): Promise<boolean> {
    const uploader = new Uploader(localContext(this.#context), blob.role);
    const name = blob.digest.slice(0, 19);
    try {
      const [[missing], path] = [await uploader.missing([blob.digest]), await this.#find(blob)];
      if (path === undefined) return missing === undefined;
      const layers = await layersOf(blob, path);
      if (!(await allOf(layers, (it) => this.upload(it)))) return false;
      const content = { name, layers: layers.map((it) => it.digest), read: () => contentOf(path) };
      if (missing) await uploader.upload([missing, content]);
      return true;
    } catch (error) {
      if (error instanceof OperationError || !SchedulerError.is(error)) throw error;
      warn(this.#context, `cannot upload ${name}: ${error.message}`);
      return false;
    }
  }

  /** Looks beside the other backups too, which also finds the blobs of a renamed file. */
  async #find(blob: BlobName): Promise<string | undefined> {
    const parent = dirname(this.directory);
    const others = fs.readdirSync(parent).filter((name) => name.endsWith(SUFFIX));
    for (const directory of [this.directory, ...others.map((name) => join(parent, name))]) {
      const path = join(directory, fileNameOf(blob));
      if (!this.#intact.has(path) && !(await isIntact(blob, path))) continue;
      this.#intact.add(path);
      return path;
    }
    return undefined;
  }

  /** The gzipped parts, one after another, form a gzip file. */
  async #download(blob: BlobName, path: string): Promise<boolean> {
    const { role, digest } = blob;
    const { blobs } = this.#context.operator;
    const read = (part?: string): Promise<Response> =>
      blobs.read({ role, digest, part, signal: AbortSignal.timeout(PART_TIMEOUT_MS) });
    const incomplete = (why: string): never =>
      fail(`the state was exported, but ${this.directory} is incomplete; export again: ${why}`);
    const descriptor = fs.openSync(path, "wx", 0o600);
    try {
      const parts: readonly string[] = JSON.parse(await (await read()).text());
      for (const part of parts)
        fs.appendFileSync(descriptor, new Uint8Array(await (await read(part)).arrayBuffer()));
      fs.fsyncSync(descriptor);
    } catch (error) {
      // An earlier release, which lacks the route, responds with 404 too.
      return SchedulerError.is(error) && error.status === 404 ? false : incomplete(String(error));
    } finally {
      fs.closeSync(descriptor);
    }
    return (await isIntact(blob, path)) || incomplete(`${digest} arrived damaged`);
  }
}

/** A role must not get another role's blob just by naming its digest. */
function fileNameOf({ role, digest }: BlobName): string {
  return `${createHash("sha256").update(role).digest("hex").slice(0, 16)}-${digest.slice(-64)}.gz`;
}

function contentOf(path: string): Readable {
  // The returned stream reports the errors of both.
  return pipeline(fs.createReadStream(path), createGunzip(), () => {});
}

async function isIntact({ digest }: BlobName, path: string): Promise<boolean> {
  const hash = createHash("sha256");
  try {
    for await (const chunk of contentOf(path)) hash.update(chunk);
  } catch {
    return false;
  }
  return `sha256:${hash.digest("hex")}` === digest;
}

async function layersOf({ role, isImage }: BlobName, path: string): Promise<readonly BlobName[]> {
  if (!isImage) return [];
  try {
    const digests: readonly unknown[] = JSON.parse(await text(contentOf(path))).rootfs.diff_ids;
    const valid = digests.map(String).filter((it) => DIGEST.test(it));
    return valid.map((digest) => ({ role, digest, isImage: false }));
  } catch {
    // Any uploader can name other content as an image, which must not stop the backups.
    return [];
  }
}

async function allOf<T>(
  items: readonly T[],
  test: (item: T) => Promise<boolean>,
): Promise<boolean> {
  for (const item of items) if (!(await test(item))) return false;
  return true;
}
