/**
 * Connects to a task's port. Node cannot enter a network namespace, so for a task that has its own,
 * nsenter(1) starts this program there. That process connects, and passes the sockets back.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { err, ok, type Result } from "../../worker/std/result.ts";

/** Makes the program run `serveDials`. */
export const DIAL_ARGUMENT = "--dial-in-network";

/** Only a server with a full backlog makes a connection within the machine wait. */
const CONNECT_MS = 10_000;

export interface Dialer {
  /** The error completes "cannot connect to port N: ". The socket is paused. */
  dial(port: number): Promise<Result<Socket, string>>;
  close(): void;
}

/** For the network of this process. `addresses`: the task's, which are tried after loopback. */
export function localDialer(addresses: readonly string[]): Dialer {
  return { dial: (port) => dialHere(port, addresses), close: () => {} };
}

async function dialHere(port: number, addresses: readonly string[]) {
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  // Behind NAT, the advertised address belongs to another machine.
  const isLocal = (host: string): boolean =>
    host.startsWith("127.") || own.some(({ address }) => address === host);
  for (const host of new Set(["127.0.0.1", "::1", ...addresses].filter(isLocal))) {
    const dialed = await dialHost(host, port);
    if (dialed.ok || dialed.error !== "ECONNREFUSED") return dialed;
  }
  return err("nothing is listening on it");
}

function dialHost(host: string, port: number): Promise<Result<Socket, string>> {
  return new Promise((resolve) => {
    // Data that it read here would be lost when the socket moves to the agent.
    const socket = new Socket({ allowHalfOpen: true }).pause();
    const timer = setTimeout(() => socket.destroy(new Error("timed out")), CONNECT_MS);
    socket.on("error", (cause: NodeJS.ErrnoException) => {
      clearTimeout(timer);
      resolve(err(cause.code ?? cause.message));
    });
    socket.connect({ host, port }, () => {
      clearTimeout(timer);
      resolve(ok(socket));
    });
  });
}

interface DialRequest {
  readonly id: number;
  readonly port: number;
  readonly addresses: readonly string[];
}

interface DialResponse {
  readonly id: number;
  readonly error?: string;
}

/** For the network of the process `pid`. It starts its helper process at the first connection. */
export class NamespaceDialer implements Dialer {
  readonly #pid: number;
  readonly #addresses: readonly string[];
  readonly #pending = new Map<number, (dialed: Result<Socket, string>) => void>();
  #child: ChildProcess | undefined;
  #requests = 0;

  constructor(pid: number, addresses: readonly string[]) {
    this.#pid = pid;
    this.#addresses = addresses;
  }

  dial(port: number): Promise<Result<Socket, string>> {
    const request: DialRequest = { id: ++this.#requests, port, addresses: this.#addresses };
    return new Promise((resolve) => {
      this.#pending.set(request.id, resolve);
      this.#child ??= this.#start();
      // If the helper cannot get the request, its exit reports why.
      if (this.#child.connected) this.#child.send(request, () => {});
    });
  }

  close(): void {
    this.#child?.kill("SIGKILL");
  }

  #start(): ChildProcess {
    const program = [process.execPath, process.argv[1] ?? "", DIAL_ARGUMENT];
    const child = spawn("nsenter", [`--target=${this.#pid}`, "--net", "--", ...program], {
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    let complaint = "";
    child.stderr?.on("data", (text: Buffer) => {
      complaint = `${complaint}${text}`.slice(0, 200);
    });
    const fail = (why: string): void => {
      if (this.#child !== child) return;
      this.#child = undefined;
      for (const resolve of this.#pending.values())
        resolve(err(`the agent cannot enter the task's network: ${why}`));
      this.#pending.clear();
    };
    child.on("error", ({ message }) => fail(message));
    child.on("close", (code, signal) => fail(complaint.trim() || `exited with ${signal ?? code}`));
    child.on("message", ({ id, error = "no socket" }: DialResponse, socket) => {
      const isSocket = socket instanceof Socket;
      if (isSocket) Object.assign(socket.on("error", () => {}).pause(), { allowHalfOpen: true });
      this.#pending.get(id)?.(isSocket ? ok(socket) : err(error));
      this.#pending.delete(id);
    });
    return child;
  }
}

/** The helper's entry point. It exits when the agent does. */
export function serveDials(): void {
  process.on("message", async ({ id, port, addresses }: DialRequest) => {
    const dialed = await dialHere(port, addresses);
    const response: DialResponse = dialed.ok ? { id } : { id, error: dialed.error };
    process.send?.(response, dialed.ok ? dialed.value : undefined);
  });
  process.on("disconnect", () => process.exit());
}
