/**
 * mpirun assumes that its working directory exists on every machine, but each member has its own
 * sandbox. This adapts the daemon that mpirun starts on a member, so that the ranks run there.
 */
import { once } from "node:events";
import { accessSync, constants, mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RunRequest } from "./channel.ts";

export interface Adapted {
  readonly command: string;
  readonly variables: Readonly<Record<string, string>>;
  /** Call it when the command has ended. */
  release(): void;
}

interface Place {
  readonly sandbox: string;
  /** What the caller's working directory is on this member. */
  readonly cwd: string;
}

interface Move {
  readonly from: string;
  readonly to: string;
}

/** Undefined if the path is not in `from`. */
export function translate(path: string, { from, to }: Move): string | undefined {
  return path === from || path.startsWith(`${from}/`) ? to + path.slice(from.length) : undefined;
}

export async function adaptToMpi(request: RunRequest, place: Place): Promise<Adapted> {
  const { command } = request;
  if (/\bhydra_pmi_proxy\b/.test(command)) return await adaptHydra(request, place);
  if (/\b[op]rted\b/.test(command)) return adaptOpenMpi(request, place);
  return { command, variables: {}, release: () => undefined };
}

/** Where Open MPI finds `ENTER_SCRIPT`, relative to the sandbox. */
export const ENTER_PATH = ".rimrock/enter";

/**
 * Open MPI starts each rank through this. If mpirun's directory is missing, Open MPI uses the home
 * directory, so its daemon gets the right one as HOME. If it exists, it is another member's.
 */
export const ENTER_SCRIPT = `#!/bin/sh
if [ . -ef "$RIMROCK_RSH_FROM" ]; then cd "$RIMROCK_RSH_TO" || exit; fi
if [ -n "$RIMROCK_RSH_HOME" ]; then HOME=$RIMROCK_RSH_HOME; else unset HOME; fi
exec "$@"
`;

function adaptOpenMpi(request: RunRequest, { sandbox, cwd }: Place): Adapted {
  // Open MPI names its files after the hostname, which the members on one machine share.
  const scratch = mkdtempSync(join(sharedMemoryFolder(), "rimrock-mpi-"));
  const release = (): void => {
    process.off("exit", release);
    rmSync(scratch, { recursive: true, force: true, maxRetries: 3 });
  };
  process.on("exit", release);
  const moved = translate(request.directory, { from: request.sandbox, to: sandbox });
  const variables = {
    OMPI_MCA_orte_tmpdir_base: scratch,
    PRTE_MCA_prte_tmpdir_base: scratch,
    OMPI_MCA_btl_vader_backing_directory: scratch,
    OMPI_MCA_btl_sm_backing_directory: scratch,
    OMPI_MCA_osc_sm_backing_directory: scratch,
    OMPI_MCA_osc_rdma_backing_directory: scratch,
    ...(moved !== undefined && {
      OMPI_MCA_orte_fork_agent: join(sandbox, ENTER_PATH),
      PRTE_MCA_odls_base_exec_agent: join(sandbox, ENTER_PATH),
      RIMROCK_RSH_FROM: request.directory,
      RIMROCK_RSH_TO: cwd,
      RIMROCK_RSH_HOME: process.env.HOME ?? "",
      HOME: cwd,
    }),
  };
  // Its options name the host file and rsh of member 0, and it checks that rsh exists.
  return { command: request.command.split(request.sandbox).join(sandbox), variables, release };
}

function sharedMemoryFolder(): string {
  try {
    accessSync("/dev/shm", constants.W_OK);
    return "/dev/shm";
  } catch {
    return tmpdir();
  }
}

/**
 * Hydra's daemon connects to mpirun, receives the directory and environment of the ranks, and fails
 * if the directory is missing. No variable changes that, so the connection passes through here.
 */
async function adaptHydra(request: RunRequest, { sandbox }: Place): Promise<Adapted> {
  const [option, host, port] = /--control-port (\S+):(\d+)/.exec(request.command) ?? [];
  if (option === undefined) throw new Error("hydra_pmi_proxy has no --control-port");
  const relay = createServer({ noDelay: true }, (daemon) => {
    relay.close();
    const mpirun = connect({ host, port: Number(port), noDelay: true });
    mpirun.on("error", () => daemon.destroy());
    daemon.on("error", () => mpirun.destroy());
    daemon.pipe(mpirun);
    relayJob(mpirun, daemon, { from: request.sandbox, to: sandbox });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  const address = relay.address();
  const own = `--control-port 127.0.0.1:${typeof address === "object" && address?.port}`;
  return {
    command: request.command.replace(option, own),
    variables: {},
    release: () => relay.close(),
  };
}

function relayJob(mpirun: Socket, daemon: Socket, move: Move): void {
  let received = Buffer.alloc(0);
  const end = (): Socket => daemon.end(received);
  const read = (chunk: Buffer): void => {
    received = Buffer.concat([received, chunk]);
    const rewritten = rewriteHydraJob(received, move, process.env);
    if (rewritten === undefined) return;
    daemon.write(rewritten);
    mpirun.off("data", read).off("end", end).pipe(daemon);
  };
  mpirun.on("data", read).on("end", end);
}

/** The size of the header before the list depends on Hydra's version, but is less than this. */
const HEADER_BYTES_MAX = 256;
const FIRST_WORD = "--version\0";
/** Hydra gives mpirun's whole environment to the ranks, but these describe one member. */
const MEMBER_VARIABLE =
  /^('?)(MESOS_\w+|RIMROCK_(?:MEMBER_INDEX|RUN_INSTANCE|CONTAINER_ID|SLURM_(?:NODE|CPUS|STEP))|HOST|PORTS?(?:\d+|_\w+)?|(?:CUDA|NVIDIA)_VISIBLE_DEVICES)=/;

/**
 * Hydra's first message is a header and a list: a count, then each word with its length and a final
 * NUL (MPICH's `HYDU_send_strlist`). Undefined until the list is complete. A message of another
 * form stays as it is.
 */
export function rewriteHydraJob(
  bytes: Buffer,
  move: Move,
  own: Readonly<Record<string, string | undefined>>,
): Buffer | undefined {
  const first = bytes.subarray(0, HEADER_BYTES_MAX).indexOf(FIRST_WORD);
  if (first < 8) return bytes.length < HEADER_BYTES_MAX ? undefined : bytes;
  // Latin-1 keeps every byte, whatever the encoding of the word.
  const raw = (text: string): string => Buffer.from(text).toString("latin1");
  let at = first - 4;
  const parts = [bytes.subarray(0, at)];
  for (let left = bytes.readInt32LE(at - 4); left > 0; left--) {
    if (bytes.length < at + 4) return undefined;
    const end = at + 4 + bytes.readUInt32LE(at);
    if (bytes.length < end) return undefined;
    const word = bytes.toString("latin1", at + 4, end);
    const [, quote = "", name = ""] = MEMBER_VARIABLE.exec(word) ?? [];
    const value = own[name];
    const moved =
      value === undefined
        ? word.split(raw(move.from)).join(raw(move.to))
        : raw(`${quote}${name}=${value}${quote}\0`);
    const length = Buffer.alloc(4);
    length.writeUInt32LE(moved.length);
    parts.push(length, Buffer.from(moved, "latin1"));
    at = end;
  }
  return Buffer.concat([...parts, bytes.subarray(at)]);
}
