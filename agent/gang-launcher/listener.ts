/**
 * A member's listener. It is the task's own process, so the commands that it runs have the task's
 * user, environment and limits. One connection runs one command.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import type { Socket } from "node:net";
import { constants } from "node:os";
import { createServer, type Server, type TLSSocket } from "node:tls";
import {
  deliver,
  FRAME,
  HANDSHAKE_MS,
  KEEP_ALIVE_MS,
  onFrames,
  type RunRequest,
  send,
  sendStream,
  TLS_OPTIONS,
} from "./channel.ts";
import { adaptToMpi, translate } from "./mpi-daemons.ts";

/** Connections that have not authenticated yet. One more closes the oldest. */
export const STRANGERS_MAX = 128;
const KILL_GRACE_MS = 2_000;
const PING_MS = 1_000;
/** As for ssh: the command did not run, or its end is unknown. */
export const EXIT_NOT_RUN = 255;

export function createListener(key: Buffer, sandbox: string): Server {
  const strangers = new Map<string, Socket>();
  const peerOf = (socket: Socket): string => `${socket.remoteAddress} ${socket.remotePort}`;
  const server = createServer({
    ...TLS_OPTIONS,
    handshakeTimeout: HANDSHAKE_MS,
    pskCallback: () => key,
  });
  server.on("connection", (socket: Socket) => {
    const peer = peerOf(socket);
    strangers.set(peer, socket);
    socket.once("close", () => strangers.get(peer) === socket && strangers.delete(peer));
    for (const [oldest, stranger] of strangers) {
      if (strangers.size <= STRANGERS_MAX) break;
      strangers.delete(oldest);
      stranger.destroy();
    }
  });
  server.on("tlsClientError", (_, socket) => socket.destroy());
  server.on("secureConnection", (socket) => {
    strangers.delete(peerOf(socket));
    serve(socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS), sandbox);
  });
  return server;
}

function serve(socket: TLSSocket, sandbox: string): void {
  let started: Promise<ChildProcessWithoutNullStreams | undefined> | undefined;
  socket.on("error", () => socket.destroy());
  onFrames(socket, (kind, payload) => {
    if (started === undefined && kind === FRAME.RUN) {
      started = start(socket, payload, sandbox).catch((error: Error) => refuse(socket, error));
    } else if (started !== undefined && kind === FRAME.STDIN) {
      void started.then((child) => {
        if (payload.length === 0) child?.stdin.end();
        else if (child !== undefined) deliver(socket, child.stdin, payload);
      });
    } else socket.destroy();
  });
}

async function start(
  socket: TLSSocket,
  payload: Buffer,
  sandbox: string,
): Promise<ChildProcessWithoutNullStreams> {
  // Written by `runRemotely`, which has proved that it knows the secret.
  const request: RunRequest = JSON.parse(payload.toString());
  const closed = new Promise((resolve) => socket.once("close", resolve));
  const cwd = translate(request.directory, { from: request.sandbox, to: sandbox }) ?? sandbox;
  mkdirSync(cwd, { recursive: true });
  const { command, variables, release } = await adaptToMpi(request, { sandbox, cwd });
  void closed.then(release);
  const env = { ...process.env, ...variables, PWD: cwd };
  const child = spawn("/bin/sh", ["-c", command], { cwd, env, detached: true });
  let hasEnded = false;
  child.on("error", (error) => refuse(socket, error));
  // The command need not read its input.
  child.stdin.on("error", () => undefined);
  sendStream(child.stdout, socket, FRAME.STDOUT);
  sendStream(child.stderr, socket, FRAME.STDERR);
  // A paused socket notices only by writing that the other end has gone.
  const pings = setInterval(() => socket.isPaused() && send(socket, FRAME.PING), PING_MS);
  child.once("close", (code, signal) => {
    hasEnded = true;
    finish(socket, exitCodeOf(code, signal));
  });
  void closed.then(() => {
    clearInterval(pings);
    if (!hasEnded) stop(child);
  });
  return child;
}

/** SIGTERM comes first, so that a daemon of MPI can stop the processes that left its group. */
function stop({ pid, stdin, stdout, stderr }: ChildProcessWithoutNullStreams): void {
  const signal = (name: NodeJS.Signals): void => {
    try {
      if (pid !== undefined) process.kill(-pid, name);
    } catch {
      // All of its processes have exited.
    }
  };
  signal("SIGTERM");
  stdin.destroy();
  setTimeout(() => {
    signal("SIGKILL");
    stdout.destroy();
    stderr.destroy();
  }, KILL_GRACE_MS);
}

function refuse(socket: TLSSocket, { message }: Error): undefined {
  send(socket, FRAME.STDERR, Buffer.from(`rimrock: cannot start the command: ${message}\n`));
  finish(socket, EXIT_NOT_RUN);
}

function finish(socket: TLSSocket, code: number): void {
  if (!socket.writable) return;
  send(socket, FRAME.EXIT, Buffer.of(code));
  socket.end().resume();
}

/** As a shell reports it. */
export function exitCodeOf(code: number | null, signal: NodeJS.Signals | null): number {
  return signal === null ? (code ?? EXIT_NOT_RUN) : 128 + constants.signals[signal];
}
