/**
 * Reserves ports for the agents of temporary clusters, many of which may run on one machine.
 *
 * The supervisor listens on the first port of each block. That is the lock: it works between users,
 * and the kernel releases it however the supervisor ends.
 */
import { randomInt } from "node:crypto";
import { createServer, type Server } from "node:net";
import { busyPorts } from "../host/launch/busy-ports.ts";
import { errnoOf } from "../system/files.ts";

export interface AgentPorts {
  /** The port of the agent's own API. */
  readonly api: number;
  /** The range that it offers to tasks, including both ends. */
  readonly first: number;
  readonly last: number;
}

export interface PortBlocks {
  readonly agents: readonly AgentPorts[];
  release(): void;
}

/** Below the ports of other agents (31000), Kubernetes (30000) and outgoing connections. */
const RANGE = { first: 20_000, last: 29_999 };
const TASK_PORTS = 100;
const BLOCK_PORTS = TASK_PORTS + 2;

/** Skips blocks in which any program listens. Throws if fewer than `count` are free. */
export async function reservePortBlocks(count: number, range = RANGE): Promise<PortBlocks> {
  const blocks = Math.floor((range.last - range.first + 1) / BLOCK_PORTS);
  const locks: Server[] = [];
  const agents: AgentPorts[] = [];
  const release = (): void => {
    for (const lock of locks) lock.close();
  };
  // A random start keeps the late clients of an ended cluster away from the next one.
  const offset = randomInt(blocks);
  for (let tried = 0; tried < blocks && agents.length < count; tried++) {
    const base = range.first + ((offset + tried) % blocks) * BLOCK_PORTS;
    const lock = await holdPort(base);
    if (lock === undefined) continue;
    const ports = Array.from({ length: BLOCK_PORTS - 1 }, (_, at) => ({
      port: base + 1 + at,
      protocol: "tcp",
    }));
    if ((await busyPorts(ports, "0.0.0.0")).length > 0) {
      lock.close();
      continue;
    }
    locks.push(lock);
    agents.push({ api: base + 1, first: base + 2, last: base + BLOCK_PORTS - 1 });
  }
  if (agents.length === count) return { agents, release };
  release();
  throw new Error(
    `the ports ${range.first}-${range.last} have room for only ${agents.length} of ${count} agents: ` +
      "stop other temporary clusters, or use fewer agents",
  );
}

/** Undefined: another process has it. */
function holdPort(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", (error) =>
      errnoOf(error) === "EADDRINUSE" ? resolve(undefined) : reject(error),
    );
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => resolve(server.unref()));
  });
}
