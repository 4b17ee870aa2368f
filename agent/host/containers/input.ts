/** The pipes that connect clients to containers. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  openSync,
  readdirSync,
  rmSync,
} from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId, StandardStreams } from "../../containerizer/containerizer.ts";
import { errnoOf, ignoreErrors, makeDirectory } from "../../system/files.ts";

const { O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY } = constants;

/** Resolves when all data is in the pipe. The error is an errno: the reader is gone. */
export function writeAll(pipe: Socket, data: Uint8Array): Promise<Result<void, string>> {
  return new Promise((resolve) => {
    if (pipe.destroyed || pipe.writableEnded) return resolve(err("EPIPE"));
    // A destroyed socket never calls the write callback.
    const close = (): void => resolve(err("EPIPE"));
    pipe.once("close", close);
    pipe.write(data, (cause) => {
      pipe.off("close", close);
      resolve(cause ? err(errnoOf(cause)) : ok(undefined));
    });
  });
}

/**
 * Input FIFOs for terminal containers that outlive the agent, kept in a private directory. The
 * command's end is open for writing too, so it sees no EOF when a client or the agent goes away.
 */
export class TerminalInputs {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Removes the FIFOs of unknown containers. */
  open(known: ReadonlySet<ContainerId>): void {
    makeDirectory(this.#directory, 0o700);
    const names: ReadonlySet<string> = known;
    for (const name of readdirSync(this.#directory)) if (!names.has(name)) this.remove(name);
  }

  /** Returns the command's end, which the caller closes. The error is a sentence. */
  async make(id: ContainerId): Promise<Result<number, string>> {
    this.remove(id);
    const path = join(this.#directory, id);
    const made = await makeFifo(path);
    if (!made.ok) return made;
    try {
      return ok(openSync(path, O_RDWR | O_NOFOLLOW));
    } catch (cause) {
      return err(`cannot open the terminal's input ${path}: ${errnoOf(cause)}`);
    }
  }

  /** Whether the container has a terminal. */
  has(id: ContainerId): boolean {
    return existsSync(join(this.#directory, id));
  }

  /** The client's end; undefined if the FIFO is missing or has no reader. */
  attach(id: ContainerId): Socket | undefined {
    const path = join(this.#directory, id);
    const fd = ignoreErrors(() => openSync(path, O_WRONLY | O_NONBLOCK | O_NOFOLLOW));
    if (fd === undefined) return undefined;
    const socket = ignoreErrors(() => new Socket({ fd, readable: false, writable: true }));
    if (socket === undefined) closeSync(fd);
    return socket;
  }

  /** Idempotent. */
  remove(id: string): void {
    ignoreErrors(() => rmSync(join(this.#directory, id), { force: true }));
  }
}

/**
 * Pipes between the agent and a command. Node cannot create anonymous pipes, so a shell does.
 * (`child_process` uses sockets, with which opening /dev/stdout fails. With a FIFO, opening
 * /dev/stdin after the input has ended would wait forever.)
 *
 * 1. The command blocks once 64 KiB of its output are unread.
 * 2. When the agent's ends close for any reason, the command reads EOF and its writes fail.
 */
export interface CommandPipes {
  /** The command's ends; close them with `closeStreams` once it is launched. */
  readonly streams: Required<StandardStreams>;
  readonly stdin: Socket;
  readonly stdout: Socket;
  readonly stderr: Socket;
  closeStreams(): void;
}

/** Holds three pipes as its descriptors 4 to 6, prints its pid, and waits for 3 to close. */
const PIPE_HOLDER = `: | { : | { : | /bin/sh -c 'echo $$; read _ <&3' 6<&0; } 5<&0; } 4<&0`;

/** The error is a sentence. */
export async function openPipes(): Promise<Result<CommandPipes, string>> {
  let holder: ChildProcess | undefined;
  try {
    holder = spawn("/bin/sh", ["-c", PIPE_HOLDER], { stdio: ["ignore", "pipe", "ignore", "pipe"] });
    await once(holder, "spawn");
    const exited = once(holder, "exit");
    for await (const pid of holder.stdout ?? []) {
      const pipes = openHeldPipes(`/proc/${String(pid).trim()}/fd`);
      holder.stdio[3]?.destroy();
      await exited;
      return pipes;
    }
    return err("cannot create pipes: the shell that makes them exited early");
  } catch (cause) {
    return err(`cannot create pipes: ${errnoOf(cause)}`);
  } finally {
    holder?.stdio?.[3]?.destroy();
  }
}

function openHeldPipes(directory: string): Result<CommandPipes, string> {
  const paths = { stdin: `${directory}/6`, stdout: `${directory}/4`, stderr: `${directory}/5` };
  const opened: number[] = [];
  const open = (path: string, flags: number): number => {
    const descriptor = openSync(path, flags);
    opened.push(descriptor);
    return descriptor;
  };
  try {
    const streams = {
      stdin: open(paths.stdin, O_RDONLY),
      stdout: open(paths.stdout, O_WRONLY),
      stderr: open(paths.stderr, O_WRONLY),
    };
    const ends = {
      stdin: open(paths.stdin, O_WRONLY | O_NONBLOCK),
      stdout: open(paths.stdout, O_RDONLY | O_NONBLOCK),
      stderr: open(paths.stderr, O_RDONLY | O_NONBLOCK),
    };
    // A command of any user may reopen /dev/stdout.
    for (const descriptor of Object.values(streams)) fchmodSync(descriptor, 0o666);
    return ok({
      streams,
      stdin: new Socket({ fd: ends.stdin, readable: false, writable: true }),
      stdout: new Socket({ fd: ends.stdout, readable: true, writable: false }),
      stderr: new Socket({ fd: ends.stderr, readable: true, writable: false }),
      closeStreams: () => {
        for (const descriptor of Object.values(streams)) closeSync(descriptor);
      },
    });
  } catch (cause) {
    for (const descriptor of opened) closeSync(descriptor);
    return err(`cannot open pipes in ${directory}: ${errnoOf(cause)}`);
  }
}

/** Mode 666 lets a command of any user reopen its input. The directory keeps others out. */
function makeFifo(path: string): Promise<Result<void, string>> {
  return new Promise((resolve) => {
    execFile("mkfifo", ["-m", "666", path], (error) => {
      resolve(
        error === null ? ok(undefined) : err(`cannot create a pipe: ${error.message.trim()}`),
      );
    });
  });
}
