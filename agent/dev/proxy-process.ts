/** The local proxy's process. The supervisor starts it; it cleans up and exits when that dies. */
import type { AddressInfo } from "node:net";
import { REQUEST_BYTES } from "../../worker/protocol/limits.ts";
import { assert, unreachable } from "../../worker/std/assert.ts";
import { parseTrustedProxies } from "../host/http/trusted-proxies.ts";
import { createFrontDoor } from "./front-door/proxy.ts";
import { StrictNetwork } from "./front-door/strict.ts";
import { createUpstream } from "./front-door/upstream.ts";
import { cleanUpWard, type Ward } from "./supervised-process.ts";
import { removeTemporaryFolder } from "./temporary-folder.ts";

/** Messages between the supervisor and this process, over Node's IPC channel. */
export type ToFrontDoor =
  /** First of all: where to listen. */
  | { readonly kind: "LISTEN"; readonly host: string; readonly port: number }
  /** workerd's loopback port, and the key to the Worker's front-door route. */
  | { readonly kind: "UPSTREAM"; readonly port: number; readonly key: string }
  /** The processes to clean up if the supervisor dies. Replaces the previous list. */
  | { readonly kind: "WARDS"; readonly wards: readonly Ward[] }
  /** The supervisor is stopping this process, and will remove a temporary folder itself. */
  | { readonly kind: "DISMISSED" };

export type FromFrontDoor =
  | { readonly kind: "LISTENING"; readonly port: number }
  | { readonly kind: "FAILED"; readonly errno: string };

/**
 * After a restart all agents connect at once, and those beyond the backlog wait seconds for TCP to
 * try again. Node's default is 511. The kernel lowers this to `net.core.somaxconn`.
 */
const BACKLOG = 65_535;

const upstream = createUpstream();
const strict = process.argv.includes("--strict") ? new StrictNetwork(upstream) : undefined;
const proxies = parseTrustedProxies(
  process.argv.flatMap((word) => /^--trusted-proxy=(.*)/.exec(word)?.[1] ?? []),
);
assert(proxies.ok, "the supervisor has checked the proxies' addresses");
const server = createFrontDoor({
  trustedProxies: proxies.value,
  upstream,
  strict,
  maxRequestBytes: REQUEST_BYTES,
  // Events and log records are far smaller; a large state snapshot passes through in pieces.
  maxRecordBytes: 8 * 1024 * 1024,
  // workerd restarts in a fraction of this time.
  unavailableWaitMs: 1_500,
  // Node's own defaults: a slow uplink needs minutes for the largest body.
  headTimeoutMs: 60_000,
  requestTimeoutMs: 300_000,
  // Long enough for a client that sends 100 MB before it reads the response.
  lingerMs: 30_000,
});
let wards: readonly Ward[] = [];
/** An argument, because the supervisor may die before this process reads any message. */
let temporaryFolder = process.argv.flatMap((word) => /^--temporary=(.*)/s.exec(word)?.[1] ?? [])[0];

server.on("listening", () => {
  // A server that listens on TCP has an AddressInfo.
  const { port } = server.address() as AddressInfo;
  send({ kind: "LISTENING", port });
});
server.on("error", (error: NodeJS.ErrnoException) => {
  send({ kind: "FAILED", errno: error.code ?? error.message });
  process.exitCode = 1;
  // The supervisor lives, and may start this process again.
  temporaryFolder = undefined;
  process.disconnect();
});

process.on("message", (message) => {
  // The other end of this channel is our own supervisor.
  const order = message as ToFrontDoor;
  switch (order.kind) {
    case "LISTEN":
      server.listen(order.port, order.host, BACKLOG);
      return;
    case "UPSTREAM":
      upstream.moveTo(order.port, order.key);
      strict?.runtimeStarted();
      return;
    case "WARDS":
      wards = order.wards;
      return;
    case "DISMISSED":
      temporaryFolder = undefined;
      return;
    default:
      unreachable(order);
  }
});

if (process.connected) process.on("disconnect", leave);
else void leave();

async function leave(): Promise<void> {
  upstream.close();
  server.close();
  server.closeAllConnections();
  await Promise.all(wards.map(cleanUpWard));
  if (temporaryFolder !== undefined) await removeTemporaryFolder(temporaryFolder, console.error);
  process.exit();
}

function send(message: FromFrontDoor): void {
  process.send?.(message);
}
