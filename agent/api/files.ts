/**
 * Sandbox files: the `/files` endpoints, and the forms of LIST_FILES and READ_FILE whose answers
 * can be long. Those are produced as the client reads, so neither agent nor relay holds them whole.
 */
import { basename, extname } from "node:path";
import { fileErrors } from "../../worker/api/agent-errors.ts";
import { type Answer, answerOf, type ErrorAnswer, errorAnswer } from "../../worker/api/answer.ts";
import type { Query } from "../../worker/api/request.ts";
import { asLine, requestErrors } from "../../worker/api/request-errors.ts";
import { modeText } from "../../worker/protocol/files/file-mode.ts";
import { readLogAccept, readLogStartAccept } from "../../worker/protocol/files/log-stream.ts";
import { UNROTATED_TYPE } from "../../worker/protocol/files/task-output.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { MessageEncoding } from "../../worker/protocol/wire/encoding.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import {
  double,
  integer,
  type JsonText,
  list,
  object,
  string,
} from "../../worker/protocol/wire/json-document.ts";
import { encodeProtobuf } from "../../worker/protocol/wire/protobuf.ts";
import {
  type FilesRoot,
  type Listing,
  listSandboxFiles,
  type OpenFile,
  openListing,
  openSandboxFile,
  READ_BYTES_MAX,
  readSandboxFile,
} from "../host/files.ts";
import { sandboxPath } from "../host/sandbox.ts";
import type { AgentAnswer, Exchange, Handled } from "./exchange.ts";
import { shownFrameworks } from "./executors.ts";
import { type AgentView, agentId, filesRoot } from "./view.ts";

export async function browse(view: AgentView, { path = "" }: Query) {
  const listed = await listSandboxFiles(filesRoot(view), path);
  return listed.ok ? list(listed.value.map(fileText)) : errorAnswer(fileErrors, listed.error);
}

/** An `offset` of -1, or none, asks for the size. Returns bytes: the file need not be UTF-8. */
export async function read(view: AgentView, query: Query): Promise<Uint8Array | ErrorAnswer> {
  for (const name of ["offset", "length"]) {
    const text = query[name];
    if (text === undefined || /^(-1|\d{1,18})$/.test(text)) continue;
    const wanted = "an integer of -1 or greater";
    return asLine(requestErrors.PARAMETER_INVALID(name, { text, wanted }));
  }
  const [offset, length] = [BigInt(query.offset ?? -1), BigInt(query.length ?? -1)];
  const wanted = length < 0n ? BigInt(READ_BYTES_MAX) : length;
  const file = await readSandboxFile(filesRoot(view), {
    path: query.path ?? "",
    offset: offset < 0n ? 0n : offset,
    length: offset < 0n ? 0n : wanted,
  });
  if (!file.ok) return errorAnswer(fileErrors, file.error);
  const { size, data } = file.value;
  const at = Number(offset < 0n ? size : offset);
  // Map each byte to one character, so that the bytes pass through unchanged.
  const text = object({ data: string(Buffer.from(data).toString("latin1")), offset: integer(at) });
  return Buffer.from(text, "latin1");
}

export type Download = OpenFile & Pick<Answer, "headers">;

/** Opens the file; the caller must close it. */
export async function download(view: AgentView, { path = "" }: Query) {
  const open = await openSandboxFile(filesRoot(view), path);
  if (!open.ok) {
    if (open.error.code === "NOT_A_FILE") return fileErrors.DIRECTORY_DOWNLOAD();
    return errorAnswer(fileErrors, open.error);
  }
  const headers = {
    "Content-Type": types[extname(path).toLowerCase()] ?? FILE_TYPE,
    "Content-Disposition": `attachment; filename=${headerWord(basename(path))}`,
    "X-Content-Type-Options": "nosniff",
  };
  return { headers, ...open.value };
}

const types: { readonly [extension: string]: string | undefined } = {
  ".css": "text/css",
  ".gz": "application/x-gzip",
  ".htm": "text/html",
  ".html": "text/html",
  ".jpg": "image/jpeg",
  ".js": "application/javascript",
  ".json": "application/json",
  ".log": "text/plain",
  ".pdf": "application/pdf",
  ".png": "image/png",
  ".tar": "application/x-tar",
  ".txt": "text/plain",
  ".xml": "text/xml",
  ".zip": "application/zip",
};

/** Tasks choose their file names, so a name must not be able to break out of the header. */
function headerWord(name: string): string {
  return /^[\w.+-]+$/.test(name) ? name : `"${name.replace(/[^\x20-\x7e]|["\\]/g, "_")}"`;
}

/** Maps every virtual path to its real path. */
export async function virtualPaths(view: AgentView): Promise<JsonText> {
  const members: Record<string, JsonText> = {};
  const own = agentId(view.state);
  for (const { executors } of await shownFrameworks(view)) {
    for (const { agentId: id, frameworkId, info, containerId } of executors) {
      const executorId = info.executor_id.value;
      const place = { agentId: id, frameworkId, executorId, containerId };
      const real = string(sandboxPath(view.config.workDirectory, place));
      const virtual = `/frameworks/${frameworkId}/executors/${executorId}/runs/latest`;
      members[sandboxPath(view.config.workDirectory, place)] = real;
      if (id === own) members[virtual] = real;
    }
  }
  return object(members);
}

function fileText({ path, nlink, size, mtime, mode, uid, gid }: mesos.FileInfo): JsonText {
  return object({
    gid: string(gid ?? ""),
    mode: string(modeText(mode ?? 0)),
    mtime: double(Math.floor(Number((mtime?.nanoseconds ?? 0n) / 1_000_000_000n))),
    nlink: integer(nlink ?? 0),
    path: string(path),
    size: integer(Number(size ?? 0n)),
    uid: string(uid ?? ""),
  });
}

/** Listings up to this size are sent in one piece. */
const WHOLE_ENTRIES = 500;
const CHUNK_BYTES = 256 * 1024;
const FILE_TYPE = "application/octet-stream";

export async function listFiles(
  root: FilesRoot,
  path: string,
  encoding: MessageEncoding,
): Promise<Handled> {
  const listing = await openListing(root, path);
  if (!listing.ok) return errorAnswer(fileErrors, listing.error);
  if (listing.value.entries > WHOLE_ENTRIES) {
    const headers = { "Content-Type": encoding };
    const piecesOf = encoding === "application/json" ? jsonListing : protobufListing;
    return { status: 200, headers, pieces: () => piecesOf(listing.value) };
  }
  const file_infos: mesos.FileInfo[] = [];
  for await (const slice of listing.value.slices()) file_infos.push(...slice);
  return { type: "LIST_FILES", list_files: { file_infos } };
}

async function* jsonListing(listing: Listing): AsyncGenerator<Uint8Array, void> {
  let before = '{"type":"LIST_FILES","list_files":{"file_infos":[';
  for await (const infos of listing.slices()) {
    if (infos.length === 0) continue;
    const texts = infos.map((info) => encodeJson("mesos.v1.FileInfo", info));
    yield Buffer.from(`${before}${texts.join(",")}`);
    before = ",";
  }
  yield Buffer.from(`${before === "," ? "" : before}]}}`);
}

/** Concatenated protobuf messages decode as one, with their repeated fields joined. */
async function* protobufListing(listing: Listing): AsyncGenerator<Uint8Array, void> {
  for await (const file_infos of listing.slices()) {
    const part = { type: "LIST_FILES", list_files: { file_infos } } as const;
    yield encodeProtobuf("mesos.v1.agent.Response", part);
  }
}

/** The client must name the type; a wildcard does not count. */
function namesType(accept: string | undefined, type: string): boolean {
  return accept?.split(",").some((range) => range.trim().toLowerCase() === type) ?? false;
}

export function acceptsRawFile(accept: string | undefined): boolean {
  return namesType(accept, FILE_TYPE);
}

export async function readFile(
  { path, offset, length }: agent.CallReadFile,
  view: AgentView,
  { accept }: Exchange,
): Promise<Handled> {
  const root = filesRoot(view);
  const asLog = readLogAccept(accept, Number(offset));
  if (asLog !== undefined) return await view.logStreams.answer(root, path, asLog);
  const logView = readLogStartAccept(accept);
  const start = logView && (await view.logStreams.answerStart(root, path, logView));
  if (start !== undefined) return start;
  const read = await readSandboxFile(root, { path, offset, length });
  if (!read.ok) return errorAnswer(fileErrors, read.error);
  const response = { type: "READ_FILE", read_file: read.value } as const;
  if (!namesType(accept, UNROTATED_TYPE)) return response;
  // A rotation makes this file before it empties the log, so look for it only after the read.
  const older = await readSandboxFile(root, { path: `${path}.1`, offset: 0n, length: 0n });
  if (older.ok || older.error.code !== "NOT_FOUND") return response;
  return answerOf(UNROTATED_TYPE, encodeJson("mesos.v1.agent.Response", response));
}

/** Stops at the file's current size, because a growing file would never end. */
export async function rawFile(view: AgentView, call: agent.CallReadFile): Promise<AgentAnswer> {
  const { path, offset, length } = call;
  const root = filesRoot(view);
  const opened = await openSandboxFile(root, path);
  if (!opened.ok) return errorAnswer(fileErrors, opened.error);
  const { file, size } = opened.value;
  // The client may never read the answer, so do not hold the file open for it.
  await file.close();
  const end = length === undefined || offset + length > size ? size : offset + length;
  const range = { from: Number(offset), to: Number(end) };
  const headers = { "Content-Type": FILE_TYPE };
  return { status: 200, headers, pieces: () => filePieces(root, path, range) };
}

async function* filePieces(
  root: FilesRoot,
  path: string,
  { from, to }: { from: number; to: number },
) {
  const opened = await openSandboxFile(root, path);
  // The file was removed meanwhile; the client sees a short answer.
  if (!opened.ok) return;
  const { file } = opened.value;
  try {
    for (let at = from; at < to;) {
      const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, to - at));
      const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
      if (bytesRead === 0) return;
      yield chunk.subarray(0, bytesRead);
      at += bytesRead;
    }
  } finally {
    await file.close();
  }
}
