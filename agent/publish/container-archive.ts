/**
 * Reads and writes a running container's files as tar archives. The container's own `tar` does the
 * work in an exec session, so every link resolves inside the container, and no shell is needed.
 */

import { randomUUID } from "node:crypto";
import { posix } from "node:path";
import { printable } from "../../worker/protocol/files/file-name.ts";
import { IGNORE_IMAGE_USER } from "../../worker/protocol/runs/interactive-run.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { pause } from "../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { type Context, fail, OperationError } from "../../worker/sdk/operation.ts";
import { dataPart } from "../../worker/sdk/task-io/process-input.ts";
import { BlockReader, type Header } from "../system/tar-blocks.ts";
import { nextMember } from "../system/tar-members.ts";

export interface RunningTask {
  readonly agentId: string;
  readonly container: mesos.ContainerID;
  /** For messages. */
  readonly label: string;
}

export interface ContainerPath {
  readonly task: RunningTask;
  readonly path: string;
}

const VARIABLES = { [IGNORE_IMAGE_USER]: "1", LC_ALL: "C", TAR_OPTIONS: "" };
/** GNU tar exits with 1 after these, although the archive is complete. */
const CHANGED = /: (?:file changed as we read it|File removed before we read it|socket ignored)$/;
const MISSING = /No such file or directory/;
const ERRORS_LENGTH = 65_536;
const EXIT_WAIT_MS = 5_000;

/**
 * Streams a path with its owners, modes and times. The members of `/a/b` are named `b/…`, and those
 * of `/a/b/.` are named `./…`. The bytes are complete only if the stream ends without an error.
 * Agents of earlier releases read as the image's user instead of root.
 */
export function containerArchive(
  context: Context,
  { task, path }: ContainerPath,
  signal: AbortSignal = new AbortController().signal,
): AsyncGenerator<Buffer, void> {
  const [folder, name] = splitPath(path);
  const words = ["-c", "--numeric-owner", "-f", "-", "-C", folder, "--", name];
  return runTar(context, { task, words, action: `read ${path}`, signal });
}

/** Unpacks into an existing folder. If `archive` throws, so does this. */
export async function unpackInContainer(
  context: Context,
  { task, path }: ContainerPath,
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const words = ["-x", "-p", "-f", "-", "-C", path];
  for await (const _ of runTar(context, {
    task,
    words,
    action: `write to ${path}`,
    input,
    signal,
  }));
}

/** As lstat(2). Undefined if the path does not exist. */
export async function statInContainer(
  context: Context,
  place: ContainerPath,
  signal: AbortSignal,
): Promise<Header | undefined> {
  const reader = new BlockReader(containerArchive(context, place, signal));
  try {
    const first = await nextMember(reader, { allowsSparse: true });
    // For a missing path, tar writes an empty archive before it fails.
    if (first === undefined) await reader.drain();
    return first?.member;
  } catch (error) {
    if (error instanceof TarFailed && MISSING.test(error.message)) return undefined;
    throw error;
  } finally {
    await reader.close();
  }
}

/** The folder and the name in it. A trailing slash follows a link, as in the kernel. */
export function splitPath(path: string): readonly [string, string] {
  const name = posix.basename(path);
  return path.endsWith("/") || name === ".." ? [path, "."] : [posix.dirname(path), name];
}

class TarFailed extends OperationError {}

interface TarCall {
  readonly task: RunningTask;
  readonly words: readonly string[];
  /** Follows "cannot". */
  readonly action: string;
  readonly input?: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
}

/** Yields tar's output. Leaving early ends the session, which kills tar. */
async function* runTar(context: Context, call: TarCall): AsyncGenerator<Buffer, void> {
  const { operator } = context;
  const { agentId, container } = call.task;
  const container_id = { value: randomUUID(), parent: container };
  const variables = Object.entries(VARIABLES).map(([name, value]) => ({ name, value }));
  const argv = ["tar", ...call.words];
  const command = { shell: false, value: "tar", arguments: argv, environment: { variables } };
  const over = new AbortController();
  const signal = AbortSignal.any([call.signal, over.signal]);
  async function* parts(input: AsyncIterable<Uint8Array>) {
    yield { type: "CONTAINER_ID", container_id } as const;
    for await (const bytes of input) if (bytes.length > 0) yield dataPart(bytes);
    yield dataPart(new Uint8Array());
  }
  const launch_nested_container_session = { container_id, command };
  let [errors, inputError, hasExited] = ["", undefined as unknown, false];
  try {
    const output = await operator.openAgentStream(
      agentId,
      { type: "LAUNCH_NESTED_CONTAINER_SESSION", launch_nested_container_session },
      signal,
    );
    if (call.input)
      operator.sendAgentInput(agentId, parts(call.input), signal).catch(async (error: unknown) => {
        // Once tar has exited, its own result says why it takes no more input.
        const isClosed = SchedulerError.is(error) && (error.status === 404 || error.status === 500);
        if (isClosed) await pause(EXIT_WAIT_MS, signal);
        if (signal.aborted || (isClosed && hasExited)) return;
        inputError = error;
        over.abort();
      });
    for await (const { data: { type, data } = {} } of output) {
      if (data === undefined) continue;
      const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
      if (type === "STDOUT") yield bytes;
      else if (errors.length < ERRORS_LENGTH) errors += bytes.toString();
    }
    hasExited = true;
    const wait = { type: "WAIT_CONTAINER", wait_container: { container_id } } as const;
    const { wait_container: ended } = await operator.askAgent(agentId, wait);
    if (inputError !== undefined) throw inputError;
    judge(context, call, { ...ended, errors });
  } catch (error) {
    throw inputError ?? error;
  } finally {
    over.abort();
  }
}

function judge(
  context: Context,
  { task, action }: TarCall,
  end: { readonly exit_status?: number; readonly message?: string; readonly errors: string },
): void {
  const { exit_status: status, message = "tar was killed, or the task has stopped" } = end;
  const lines = end.errors.split("\n").flatMap((line) => printable(line) || []);
  const subject = `cannot ${action} in ${task.label}`;
  if (status === 0 || (status === 1 << 8 && lines[0] && lines.every((it) => CHANGED.test(it)))) {
    for (const line of lines) context.onWarning?.(line);
    return;
  }
  if (status === 127 << 8)
    fail(
      `${subject}: its image has no tar program. To reach its volumes, use another image: ` +
        "rimrock service run SERVICE --image busybox -i -- tar ...",
    );
  const isExit = status !== undefined && (status & 127) === 0;
  const why = (isExit && lines.slice(0, 3).join("; ")) || message;
  throw new TarFailed(`${subject}: ${why}`);
}
