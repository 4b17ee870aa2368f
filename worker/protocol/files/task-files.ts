/**
 * The field `files`. A service or job stores its files as `data:` URIs at the end of `fetch`, so
 * they belong to the version, and one of them can replace a file of a downloaded archive.
 */

import type { DefinitionKind } from "../definition-kind.ts";
import { RUN_FILES_BYTES, type RunFile } from "../runs/runs.ts";
import type { Artifact } from "../services/task-fields.ts";
import { STORED_FILE, storedDigestOf } from "./blobs.ts";

export const FILES_MAX = 256;
export const FILE_NAME_BYTES = 1024;
/** In total. Base64 adds a third, and the result must fit the limit of a stored definition. */
export const FILES_BYTES: { readonly [Kind in DefinitionKind]: number } = {
  service: 768 * 1024,
  job: 128 * 1024,
  run: RUN_FILES_BYTES,
};
export const LARGE_FILES_ADVICE =
  "download an archive with 'fetch' or in the command, or put the files in an image";

const INLINE = "data:;base64,";

const ARCHIVE = /^\.rimrock-files\/(?:(.+)\/)?([\da-f]{32})\.tgz$/s;

/**
 * Names the archive of what was sent to `path`. `digest` is of the uncompressed archive, and stands
 * for its content, because zlib's output differs between its versions and between processors.
 */
export function archiveName(path: string, digest: string): string {
  return `.rimrock-files/${path === "." ? "" : `${path}/`}${digest.slice(0, 32)}.tgz`;
}

/** Undefined for a file that `archiveName` did not name. */
export function archiveParts(name: string): { path: string; digest: string } | undefined {
  const [, path = ".", digest] = ARCHIVE.exec(name) ?? [];
  return digest === undefined ? undefined : { path, digest };
}

export function shownName({ name, extract }: RunFile): string {
  const archive = extract ? archiveParts(name) : undefined;
  return archive ? `${archive.path} (archive)` : name;
}

export function artifactOf(file: RunFile): Artifact {
  const { name, digest, base64 = "", executable = false, extract = false } = file;
  const uri = digest ? STORED_FILE + digest : INLINE + base64;
  return { uri, extract, executable, cache: false, destPath: name };
}

/** Separates what `artifactOf` appended from the entries before it. */
export function splitFetch(fetch: readonly Artifact[]): {
  readonly downloads: readonly Artifact[];
  readonly files: readonly RunFile[];
} {
  const isDownload = ({ uri, extract, destPath = "" }: Artifact): boolean =>
    !(uri.startsWith(INLINE) || storedDigestOf(uri)) || (extract && !ARCHIVE.test(destPath));
  const count = fetch.findLastIndex(isDownload) + 1;
  const files = fetch.slice(count).map(({ uri, destPath = "", executable, extract }) => ({
    name: destPath,
    ...(uri.startsWith(INLINE)
      ? { base64: uri.slice(INLINE.length) }
      : { digest: uri.slice(STORED_FILE.length) }),
    executable,
    extract,
  }));
  return { downloads: fetch.slice(0, count), files };
}

export function bytesOfFiles(files: readonly RunFile[]): number {
  const bytesOf = ({ base64 = "" }: RunFile): number =>
    Math.floor((base64.length * 3) / 4) - (base64.endsWith("==") ? 2 : +base64.endsWith("="));
  return files.reduce((sum, file) => sum + bytesOf(file), 0);
}
