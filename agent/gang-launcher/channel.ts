/**
 * A connection between two members of a gang: TLS with a pre-shared key, so both ends prove that
 * they know the attempt's secret without sending it. Then come frames: a kind (1 byte), a length
 * (4 bytes) and a payload.
 */
import { createHmac } from "node:crypto";
import type { Readable, Writable } from "node:stream";
import { connect, type TLSSocket } from "node:tls";
import type { LauncherMember } from "../../worker/protocol/agents/launcher.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

/** TLS 1.3 would also let a server identify itself with a certificate instead of the key. */
export const TLS_OPTIONS = {
  ciphers: "ECDHE-PSK-CHACHA20-POLY1305",
  minVersion: "TLSv1.2",
  maxVersion: "TLSv1.2",
} as const;

export const HANDSHAKE_MS = 30_000;
/** Idle time before the kernel checks that the other machine is still there. */
export const KEEP_ALIVE_MS = 15_000;

/** An empty STDIN ends the input. EXIT has the exit code, and comes last. */
export const FRAME = { RUN: 1, STDIN: 2, STDOUT: 3, STDERR: 4, EXIT: 5, PING: 6 } as const;

/** The payload of RUN, as JSON. */
export interface RunRequest {
  /** For `sh -c`. */
  readonly command: string;
  /** The caller's working directory and sandbox. */
  readonly directory: string;
  readonly sandbox: string;
}

const HEAD_BYTES = 5;
const PAYLOAD_BYTES_MAX = 1024 * 1024;

/** Each member has its own key, so a connection cannot be diverted to another member. */
export function keyOf(secret: string, index: number): Buffer {
  return createHmac("sha256", secret).update(`member ${index}`).digest();
}

/** The error is a clause. */
export function openChannel(
  { address, port }: Pick<LauncherMember, "address" | "port">,
  key: Buffer,
  timeoutMs = HANDSHAKE_MS,
): Promise<Result<TLSSocket, string>> {
  return new Promise((resolve) => {
    const socket = connect({
      ...TLS_OPTIONS,
      host: address,
      port,
      pskCallback: () => ({ psk: key, identity: "rimrock" }),
      checkServerIdentity: () => undefined,
    });
    const fail = (why: string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(err(why));
    };
    const timer = setTimeout(() => fail("no response"), timeoutMs);
    socket.on("error", (error: NodeJS.ErrnoException) => fail(describe(error)));
    socket.once("secureConnect", () => {
      clearTimeout(timer);
      resolve(ok(socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS)));
    });
  });
}

function describe({ code, message }: NodeJS.ErrnoException): string {
  if (code === "ECONNREFUSED") return "connection refused";
  return code?.startsWith("ERR_SSL") ? "authentication failed" : (code ?? message);
}

/** False if the socket's buffer is full. */
export function send(socket: Writable, kind: number, payload: Uint8Array = Buffer.of()): boolean {
  const head = Buffer.alloc(HEAD_BYTES, kind);
  head.writeUInt32BE(payload.length, 1);
  return socket.write(Buffer.concat([head, payload]));
}

/** Sends what `source` yields, no faster than the socket takes it. */
export function sendStream(source: Readable, socket: Writable, kind: number): void {
  source.on("data", (chunk: Buffer) => {
    if (!send(socket, kind, chunk)) source.pause();
  });
  socket.on("drain", () => source.resume());
}

/** Pauses the socket while `target` is full. */
export function deliver(socket: Readable, target: Writable, payload: Buffer): void {
  if (!target.writable || target.write(payload) || socket.isPaused()) return;
  const resume = (): void => {
    target.off("drain", resume).off("close", resume);
    socket.resume();
  };
  socket.pause();
  target.on("drain", resume).on("close", resume);
}

export function onFrames(socket: Readable, handle: (kind: number, payload: Buffer) => void): void {
  let pending = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= HEAD_BYTES && !socket.destroyed) {
      const end = HEAD_BYTES + pending.readUInt32BE(1);
      if (end > HEAD_BYTES + PAYLOAD_BYTES_MAX) socket.destroy();
      if (pending.length < end) return;
      const frame = pending.subarray(0, end);
      pending = pending.subarray(end);
      handle(frame.readUInt8(0), frame.subarray(HEAD_BYTES));
    }
  });
}
