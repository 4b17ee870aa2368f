/** Detects the host's resources, for those that the operator does not specify. */
import { statfsSync } from "node:fs";
import { availableParallelism, networkInterfaces, totalmem } from "node:os";
import { dirname } from "node:path";
import { normalize } from "../../worker/resources/algebra.ts";
import type { Resource, Resources } from "../../worker/resources/resource.ts";

const MEGABYTE = 1024 * 1024;
const GIGABYTE = 1024 * MEGABYTE;

export interface Machine {
  readonly cpus: number;
  readonly memBytes: number;
  /** Size of the work directory's file system. */
  readonly diskBytes: number;
}

/** `workDirectory` need not exist yet. */
export function readMachine(workDirectory: string): Machine {
  return {
    cpus: availableParallelism(),
    memBytes: totalmem(),
    diskBytes: diskBytes(workDirectory),
  };
}

/**
 * Adds Mesos' defaults for resources that `given` lacks: all CPUs; memory less 1 GB and
 * disk less 5 GB, but at least half; ports 31000 to 32000. They are reserved for `defaultRole`,
 * unless that is "*".
 */
export function withDiscovered(given: Resources, machine: Machine, defaultRole: string): Resources {
  const reservations: Resource["reservations"] =
    defaultRole === "*" ? [] : [{ type: "STATIC", role: defaultRole }];
  const named = new Set(given.map((resource) => resource.name));
  const discovered: Resource[] = [
    scalar("cpus", machine.cpus),
    scalar("mem", leave(machine.memBytes, GIGABYTE)),
    scalar("disk", leave(machine.diskBytes, 5 * GIGABYTE)),
    { name: "ports", reservations: [], kind: "RANGES", ranges: [[31_000, 32_000]] },
  ];
  const added = discovered.filter((one) => !named.has(one.name));
  return normalize([...given, ...added.map((one) => ({ ...one, reservations }))]);
}

/** The address to advertise: the first external IPv4 address, or loopback. */
export function outwardAddress(): string {
  for (const addresses of Object.values(networkInterfaces())) {
    for (const address of addresses ?? []) {
      if (address.family === "IPv4" && !address.internal) return address.address;
    }
  }
  return "127.0.0.1";
}

/** The megabytes left for tasks. */
function leave(bytes: number, forSystem: number): number {
  const left = bytes >= 2 * forSystem ? bytes - forSystem : bytes / 2;
  return Math.floor(left / MEGABYTE);
}

function scalar(name: string, amount: number): Resource {
  return { name, reservations: [], kind: "SCALAR", thousandths: amount * 1_000 };
}

function diskBytes(path: string): number {
  for (let at = path; ; at = dirname(at)) {
    try {
      const { blocks, bsize } = statfsSync(at);
      return blocks * bsize;
    } catch {
      // It does not exist yet, and will be on its parent's file system.
      if (at === dirname(at)) return 0;
    }
  }
}
