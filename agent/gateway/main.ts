/**
 * The gateway process (decision 36). It has a bundle of its own, which the agent carries as a text.
 * Arguments: its folder, and the digest for its record.
 */

import { once } from "node:events";
import { existsSync, renameSync, watch, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { identityOf, isAlive } from "../containerizer/supervisor/ends.ts";
import { RECORD_FILE } from "../host/gateway-record.ts";
import { ADOPTS_GATEWAY } from "../host/stored/work-directory.ts";
import { errnoOf, ignoreErrors, readIfReadable } from "../system/files.ts";
import type { Handle, ToPredecessor, ToSuccessor } from "./handover.ts";
import { callsOver, type Reply, type Request, VERSION } from "./messages.ts";
import { Servers } from "./servers.ts";

const POLL_MS = 500;
const AGENT_PID_FILE = "../pid";

const [folder = "", digest] = process.argv.slice(2);
const servers = new Servers();
const control = createServer(admit);
let connection: Socket | undefined;
let stage: "STARTING" | "SERVING" | "STOPPING" = "STARTING";

// The folder's path may be too long for a socket's address.
process.chdir(folder);
process.on("uncaughtException", (cause) => {
  if (stage === "STARTING") toPredecessor({ type: "FAILED", why: errnoOf(cause) });
  void servers.agent?.({ type: "LOG", line: `the gateway process failed: ${cause.stack}` });
  process.exit(1);
});
process.on("SIGTERM", stop);
// By default this opens Node's debugger, and `systemctl kill` signals every process of the unit.
process.on("SIGUSR1", () => {});
process.on("disconnect", () => stage === "STARTING" && process.exit(1));
process.on("message", (message: ToSuccessor, handle) => {
  if (message.type === "STATE") servers.inherit(message.status, message.update);
  // `handOver` sends a socket with this message.
  else if (message.type === "SOCKET")
    servers.adopt(message.role, message.address, handle as Handle);
  else if (message.type === "COUNT") servers.counts.add(message.name);
  else void takeOver();
});
toPredecessor({ type: "STARTED" });

function toPredecessor(message: ToPredecessor): void {
  if (process.connected) process.send?.(message, () => {});
}

async function takeOver(): Promise<void> {
  await once(control.listen(`./${process.pid}.sock`), "listening");
  // A failed accept must not end the gateway.
  control.on("error", () => {});
  const record = { ...identityOf(process.pid), version: VERSION, digest };
  writeFileSync(`${RECORD_FILE}.new`, JSON.stringify(record));
  renameSync(`${RECORD_FILE}.new`, RECORD_FILE);
  stage = "SERVING";
  toPredecessor({ type: "SERVING" });
  servers.onUpdate = toPredecessor;
  servers.guardResolvers();
  // An older agent needs the addresses sooner than the next poll.
  ignoreErrors(() => watch(AGENT_PID_FILE, stopIfUnwanted).on("error", () => {}));
  setInterval(stopIfUnwanted, POLL_MS);
}

function admit(socket: Socket): void {
  connection?.destroy();
  connection = socket;
  servers.agent = callsOver(socket, serve);
  socket.once("close", () => {
    if (connection === socket) servers.agent = undefined;
  });
}

async function serve(request: Request): Promise<Reply | undefined> {
  const reply = await servers.serve(request);
  if (servers.drained && control.listening) {
    control.close();
    void servers.drained.then(() => setImmediate(stop));
  }
  return reply;
}

function stopIfUnwanted(): void {
  if (!existsSync(RECORD_FILE) || (servers.agent === undefined && !awaitsAgent())) stop();
}

/** Whether there is something to serve until an agent comes that adopts this process. */
function awaitsAgent(): boolean {
  const { parent, agentFile } = servers.settings;
  if (parent && !(parent.identity && isAlive(parent.identity))) return false;
  if (agentFile !== undefined && !existsSync(agentFile)) return false;
  const pid = readIfReadable(AGENT_PID_FILE);
  return (!pid || pid.endsWith(ADOPTS_GATEWAY)) && Boolean(servers.table.services?.size);
}

function stop(): void {
  if (stage === "STOPPING") return;
  stage = "STOPPING";
  control.close();
  void servers.close().then(() => process.exit(0));
  connection?.destroy();
}
