/**
 * Fetches a task's URIs into its sandbox, one at a time, before it starts (semantics.md#fetching).
 * Local files are read and archives unpacked as the task's user, so a URI grants no extra access.
 * Cached files are copied, so the task may modify them.
 */

import { constants } from "node:fs";
import { copyFile, type FileHandle, open, realpath, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { archiveParts } from "../../../worker/protocol/files/task-files.ts";
import { KNOWN } from "../../../worker/protocol/known-messages.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { unreachable } from "../../../worker/std/assert.ts";
import { megabytes } from "../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import type { RoleBlobs } from "../../containerizer/images/spec.ts";
import { findOwnFiles } from "../../containerizer/own-files.ts";
import type { Outward } from "../../http-client/outward.ts";
import { proxyFor } from "../../http-client/proxy.ts";
import { errnoOf, withFile } from "../../system/files.ts";
import { runProgram, SYSTEM_PATH } from "../../system/programs.ts";
import type { Account } from "../../system/types.ts";
import { makeFolders } from "../folders.ts";
import type { FetchCache } from "./cache.ts";
import copyFileScript from "./copy-file.sh";
import { type DownloadLimits, download } from "./download.ts";
import { extract } from "./extract.ts";
import { type FetchPlaces, type FetchPlan, planFetch, shownUri, type ToolSource } from "./plan.ts";

export interface FetchRequest {
  readonly uris: readonly mesos.CommandInfoURI[];
  /** The sandbox. It exists and belongs to `account`. */
  readonly directory: string;
  /** Files in here cannot be fetched by path. */
  readonly workDirectory: string;
  /** Default: the agent's. */
  readonly account: Account | undefined;
  readonly signal: AbortSignal;
  readonly outward: Outward;
  readonly cache: FetchCache;
  readonly blobs?: RoleBlobs;
  readonly places?: FetchPlaces;
  /** Writes a progress line to the task's stderr. */
  readonly say: (line: string) => void;
}

/** Interval between progress lines. */
const PROGRESS_MS = 5_000;

/** `bytesMax` is far above any real download; it stops a wrong URI from filling the disk. */
export const FETCH_LIMITS: DownloadLimits = {
  stallMs: 60_000,
  bytesMax: 16 * 1024 ** 3,
  redirectsMax: 10,
};

/** The error is a sentence that names the URI, without a full stop. */
export async function fetchUris(
  request: FetchRequest,
  limits: DownloadLimits = FETCH_LIMITS,
): Promise<Result<void, string>> {
  for (const info of request.uris) {
    const plan = planFetch(info, request.places);
    if (!plan.ok) return err(fetchFailure(info, plan.error));
    const { names } = plan.value;
    const place = { path: join(request.directory, ...names), inside: `./${names.join("/")}` };
    const fetch = { plan: plan.value, request, limits, ...place };
    const fetched = await fetchOne(fetch).catch((cause) => err(describeException(cause)));
    if (!fetched.ok) return err(fetchFailure(info, fetched.error));
  }
  return ok(undefined);
}

/** The error of `fetchUris` for the first malformed URI, without fetching anything. */
export function checkUris(uris: FetchRequest["uris"], places?: FetchPlaces): string | undefined {
  for (const info of uris) {
    const plan = planFetch(info, places);
    if (!plan.ok) return fetchFailure(info, plan.error);
  }
  return undefined;
}

function fetchFailure({ value }: mesos.CommandInfoURI, reason: string): string {
  return `${KNOWN.fetchFailed}'${shownUri(value)}': ${reason}`;
}

interface Fetch {
  readonly plan: FetchPlan;
  readonly request: FetchRequest;
  readonly limits: DownloadLimits;
  /** Absolute path of the target file. */
  readonly path: string;
  /** The same from the sandbox, for programs: the task's user may not reach it from the root. */
  readonly inside: string;
}

const { COPYFILE_EXCL, COPYFILE_FICLONE } = constants;
const { O_CREAT, O_EXCL, O_NOFOLLOW, O_RDONLY, O_WRONLY } = constants;

async function fetchOne(fetch: Fetch): Promise<Result<void, string>> {
  const { plan, request, limits, path, inside } = fetch;
  const { directory, account, signal } = request;
  makeFolders(directory, plan.names.slice(0, -1), account);
  const got = await get(fetch);
  if (!got.ok) return got;
  if (plan.executable) await makeExecutable(path);
  if (plan.archive === undefined) return ok(undefined);
  const unpack = extract[plan.archive];
  const create = (name: string) => createFile(join(directory, name), account);
  const from = { name: inside, bytesMax: limits.bytesMax, create, stage: request.cache.newPath() };
  // With the fixed time in our own archives, a web server would not tell two versions apart.
  const touch = archiveParts(plan.names.join("/")) !== undefined;
  const extracted = await withFile(open(path, O_RDONLY | O_NOFOLLOW), (archive) =>
    unpack({ ...from, archive, touch }, { directory, account, signal }),
  );
  // Mesos does not unpack these, so a failure is not fatal: the task may unpack them itself.
  if (plan.archive === "TAR_ZSTD" && !signal.aborted) {
    if (!extracted.ok)
      request.say(
        `'${plan.uri}' was not extracted: ${extracted.error}; the task starts anyway, with the archive in its sandbox`,
      );
    return ok(undefined);
  }
  // As in Mesos, an archive from the cache does not stay in the sandbox.
  if (extracted.ok && (plan.cached || plan.source.kind === "BLOB")) await rm(path, { force: true });
  return extracted;
}

async function get(fetch: Fetch): Promise<Result<void, string>> {
  const { plan, request, path } = fetch;
  const { source } = plan;
  switch (source.kind) {
    case "HTTP":
      if (plan.cached) return await getCached(source.url, fetch);
      return await withFile(createFile(path, request.account), (file) =>
        downloadInto(file, source.url, fetch, request.signal),
      );
    case "FILE":
      return await copy(source.path, fetch);
    case "DATA":
      await withFile(createFile(path, request.account), (file) => file.writeFile(source.bytes));
      return ok(undefined);
    case "BLOB": {
      const { blobs, account, signal } = request;
      if (blobs === undefined) return err("only a task with resources can use uploaded files");
      return await withFile(createFile(path, account), (file) =>
        blobs.download(source.digest, (part) => file.appendFile(part), signal),
      );
    }
    case "TOOL":
      await rm(path, { force: true });
      return await fetchByTool(source, fetch);
    default:
      return unreachable(source);
  }
}

async function getCached(url: URL, fetch: Fetch): Promise<Result<void, string>> {
  const { path } = fetch;
  const { account, cache, signal } = fetch.request;
  const taken = await cache.take(
    `${account?.userId ?? ""} ${url.href}`,
    (file, ended) => downloadInto(file, url, fetch, ended),
    signal,
  );
  if (!taken.ok) return taken;
  try {
    await rm(path, { force: true });
    // Uses copy-on-write if the file system supports it.
    await copyFile(taken.value.path, path, COPYFILE_EXCL | COPYFILE_FICLONE);
    await withFile(open(path, O_RDONLY | O_NOFOLLOW), async (file) => {
      await file.chmod(0o644);
      if (account !== undefined) await file.chown(account.userId, account.groupId);
    });
    return ok(undefined);
  } finally {
    taken.value.release();
  }
}

function downloadInto(
  file: FileHandle,
  url: URL,
  { plan, request, limits }: Fetch,
  signal: AbortSignal,
): Promise<Result<void, string>> {
  let reportedMs = performance.now();
  const progress = (bytes: number, total: number | undefined): void => {
    if (performance.now() - reportedMs < PROGRESS_MS) return;
    reportedMs = performance.now();
    const all = total === undefined ? "" : ` of ${megabytes(total)}`;
    request.say(`Fetching '${plan.uri}': ${megabytes(bytes)}${all}`);
  };
  return download(url, file, { limits, signal, outward: request.outward, progress });
}

async function copy(from: string, fetch: Fetch): Promise<Result<void, string>> {
  const { request, limits, path, inside } = fetch;
  const facts = await stat(from).catch(errnoOf);
  if (facts === "ENOENT" || facts === "ENOTDIR")
    return err("the file does not exist on this agent");
  // A device or FIFO may never end. The script reports other errors, as the task's user.
  if (typeof facts !== "string") {
    if (!facts.isFile()) return err("the path is not a regular file");
    if (facts.size > limits.bytesMax)
      return err(`the file is larger than the limit of ${limits.bytesMax} bytes`);
  }
  await rm(path, { force: true });
  // Operators may keep files for tasks beside the configuration, so the script names its files.
  const own = findOwnFiles(request.places?.ownFiles?.filter((it) => it !== "/etc/rimrock"));
  const hidden = [await realpath(request.workDirectory), ...own.map((it) => it.path)];
  return await runProgram(["sh", "-c", COPY_SCRIPT, "sh", from, inside, ...hidden], request);
}

const COPY_SCRIPT = scriptText(copyFileScript);

/** Replaces whatever is at the path, without following a symlink. */
async function createFile(path: string, account: Account | undefined): Promise<FileHandle> {
  await rm(path, { force: true });
  const file = await open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o644);
  if (account !== undefined) await file.chown(account.userId, account.groupId);
  return file;
}

function makeExecutable(path: string): Promise<void> {
  return withFile(open(path, O_RDONLY | O_NOFOLLOW), async (file) =>
    file.chmod(((await file.stat()).mode & 0o7777) | 0o111),
  );
}

function describeException(cause: unknown): string {
  const where = cause instanceof Error && "path" in cause ? ` (${String(cause.path)})` : "";
  return `${errnoOf(cause)}${where}`;
}

/**
 * Uses a program of the host for a scheme that the agent does not speak (semantics.md#fetching).
 */
function fetchByTool(
  { tool, program, uri }: ToolSource,
  { request, limits, inside }: Fetch,
): Promise<Result<void, string>> {
  const { directory, account, signal, places } = request;
  const run = (argv: readonly string[], variables: NodeJS.ProcessEnv) => {
    const environment = { ...agentEnvironment(), ...variables };
    return runProgram([program, ...argv], { directory, account, signal, environment });
  };
  if (tool === "curl") return run(curlArguments(uri, inside, limits), curlProxy(uri));
  const home = places?.hadoopHome;
  return run(["fs", "-copyToLocal", uri, inside], home === undefined ? {} : { HADOOP_HOME: home });
}

function curlArguments(uri: string, to: string, { stallMs, bytesMax }: DownloadLimits): string[] {
  const seconds = String(Math.ceil(stallMs / 1_000));
  return [
    // Must come first, or curl reads the user's .curlrc.
    "-q",
    ...["--silent", "--show-error", "--fail", "--globoff", "--proto", "=ftp,ftps"],
    ...["--connect-timeout", seconds, "--speed-limit", "1", "--speed-time", seconds],
    ...["--max-filesize", String(bytesMax), "--output", to, "--", uri],
  ];
}

/** As in Mesos, tools inherit the environment (Java, Kerberos, AWS keys), minus our options. */
function agentEnvironment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("RIMROCK_"));
  return { PATH: SYSTEM_PATH, ...Object.fromEntries(inherited) };
}

/** Expresses the agent's choice of proxy in variables that every curl understands. */
function curlProxy(uri: string): NodeJS.ProcessEnv {
  const proxy = URL.canParse(uri) ? proxyFor(new URL(uri)) : undefined;
  const named = { ftp_proxy: proxy, ftps_proxy: proxy, all_proxy: proxy };
  return { ...named, no_proxy: proxy === undefined ? "*" : "," };
}
