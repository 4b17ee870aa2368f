/** Plans the fetch of one URI: source, file name, unpacking (semantics.md#fetching). Pure. */

import { storedDigestOf } from "../../../worker/protocol/files/blobs.ts";
import { withoutUriPasswords } from "../../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { isFolderName } from "../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { folderNames } from "../folders.ts";

export type ArchiveKind = "TAR" | "TAR_ZSTD" | "ZIP" | "GZIP";

/** A URI that curl(1) or the Hadoop client fetches. */
export interface ToolSource {
  readonly kind: "TOOL";
  readonly tool: "curl" | "hadoop";
  /** Its path, or its name on the PATH. */
  readonly program: string;
  readonly uri: string;
}

/** Directories that the operator configures. */
export interface FetchPlaces {
  /** Absolute. The base of relative paths. */
  readonly frameworksHome: string | undefined;
  /** Absolute. */
  readonly hadoopHome: string | undefined;
  /** These cannot be fetched by path. */
  readonly ownFiles?: readonly string[];
}

export interface FetchPlan {
  /** Redacted, for messages. */
  readonly uri: string;
  readonly source:
    | { readonly kind: "HTTP"; readonly url: URL }
    | { readonly kind: "FILE"; readonly path: string }
    /** A data: URI. */
    | { readonly kind: "DATA"; readonly bytes: Uint8Array }
    | { readonly kind: "BLOB"; readonly digest: string }
    | ToolSource;
  /** The components of the file's path in the sandbox. */
  readonly names: readonly string[];
  readonly executable: boolean;
  readonly cached: boolean;
  /** Set if the file is to be unpacked. */
  readonly archive: ArchiveKind | undefined;
}

/** Matched against the target's name in order, so ".tar.gz" precedes ".gz". */
const ARCHIVES: readonly (readonly [suffix: string, kind: ArchiveKind])[] = [
  [".tar.gz", "TAR"],
  [".tar.bz2", "TAR"],
  [".tar.xz", "TAR"],
  [".tar.zst", "TAR_ZSTD"],
  [".tar", "TAR"],
  [".tgz", "TAR"],
  [".tbz2", "TAR"],
  [".txz", "TAR"],
  [".tzst", "TAR_ZSTD"],
  [".zip", "ZIP"],
  [".gz", "GZIP"],
];

/** The error is a clause. */
export function planFetch(
  info: mesos.CommandInfoURI,
  places: FetchPlaces = NOWHERE,
): Result<FetchPlan, string> {
  const { output_file } = info;
  // Like Mesos, tolerate leading spaces.
  const value = info.value.trimStart();
  if (value.includes("\0")) return err("the URI contains a NUL byte");
  const source = sourceOf(value, places);
  if (!source.ok) return source;
  const names =
    output_file === undefined ? baseName(source.value, value) : folderNames(output_file);
  if (names === undefined) {
    if (output_file === undefined) return err("the URI has no file name; set `output_file`");
    return err(`the output_file '${output_file}' is not a path inside the sandbox`);
  }
  const executable = info.executable === true;
  const extracts = !executable && info.extract !== false;
  const archive = extracts ? archiveKind(names.at(-1) ?? "") : undefined;
  const uri = shownUri(value);
  // Caching a local file would save nothing.
  const cached = info.cache === true && source.value.kind === "HTTP";
  return ok({ uri, source: source.value, names, executable, cached, archive });
}

/** Hides the password and inline data, because viewers read the logs. */
export function shownUri(uri: string): string {
  if (isDataUri(uri)) return `${uri.slice(0, DATA_TYPE_LENGTH).replace(/,.*/s, ",")}...`;
  return withoutUriPasswords(uri);
}

const NOWHERE: FetchPlaces = { frameworksHome: undefined, hadoopHome: undefined };

function sourceOf(
  value: string,
  { frameworksHome, hadoopHome }: FetchPlaces,
): Result<FetchPlan["source"], string> {
  if (isDataUri(value)) {
    const bytes = dataOf(value);
    return bytes
      ? ok({ kind: "DATA", bytes })
      : err("the data URI is malformed; use the form data:;base64,...");
  }
  const digest = storedDigestOf(value);
  if (digest !== undefined) return ok({ kind: "BLOB", digest });
  const scheme = /^([A-Za-z][A-Za-z0-9+.-]*):\/\//.exec(value)?.[1]?.toLowerCase();
  switch (scheme) {
    case undefined:
      if (value.startsWith("/")) return ok({ kind: "FILE", path: value });
      if (frameworksHome !== undefined) {
        return ok({ kind: "FILE", path: `${frameworksHome}/${value}` });
      }
      return err(
        "the path is relative; make it absolute, or start the agent with --frameworks-home",
      );
    case "file": {
      const path = value.slice("file://".length).replace(/^localhost(?=\/)/, "");
      if (path.startsWith("/")) return ok({ kind: "FILE", path });
      return err("a file URI cannot refer to another host; use the form file:///path");
    }
    case "http":
    case "https":
      if (URL.canParse(value)) return ok({ kind: "HTTP", url: new URL(value) });
      return err("the URL is not valid");
    case "ftp":
    case "ftps":
      return ok({ kind: "TOOL", tool: "curl", program: "curl", uri: value });
    default: {
      // As in Mesos: hdfs, hftp, s3, and any other scheme that the client supports.
      const program = hadoopHome === undefined ? "hadoop" : `${hadoopHome}/bin/hadoop`;
      return ok({ kind: "TOOL", tool: "hadoop", program, uri: value });
    }
  }
}

/** The text after the last '/', including a query as in Mesos. A data: URI has no name. */
function baseName({ kind }: FetchPlan["source"], value: string): readonly string[] | undefined {
  if (kind === "DATA") return undefined;
  const path = value.replace(/^[A-Za-z][A-Za-z0-9+.-]*:\/\/[^/]*/, "");
  const name = path.slice(path.lastIndexOf("/") + 1);
  return path !== "" && isFolderName(name) ? [name] : undefined;
}

function archiveKind(name: string): ArchiveKind | undefined {
  return ARCHIVES.find(([suffix]) => name.endsWith(suffix) && name.length > suffix.length)?.[1];
}

/** RFC 2397, like "data:;base64,aGk=". Lets a task bring small files without a server. */
function isDataUri(uri: string): boolean {
  return /^data:/i.test(uri);
}

/** Undefined if the comma is missing or the base64 is invalid. */
function dataOf(uri: string): Buffer | undefined {
  const comma = uri.indexOf(",");
  if (comma < 0) return undefined;
  // latin1 has one character per byte, and an escape like "%FF" need not be valid UTF-8.
  const bytes = Buffer.from(uri.slice(comma + 1), "utf8")
    .toString("latin1")
    .replaceAll(/%([0-9a-f]{2})/gi, (_, hex: string) =>
      String.fromCharCode(Number.parseInt(hex, 16)),
    );
  if (!/;base64$/i.test(uri.slice(0, comma))) return Buffer.from(bytes, "latin1");
  // Node would silently skip invalid characters.
  return /^[A-Za-z0-9+/]*={0,2}$/.test(bytes) ? Buffer.from(bytes, "base64") : undefined;
}

/** Enough characters for a data URI's media type. */
const DATA_TYPE_LENGTH = 40;
