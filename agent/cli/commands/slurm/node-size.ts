/** How much of a node a job can get: all that the services on every agent leave. */

import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import { scalarIn } from "../../toolkit/terminal/print.ts";
import type { Node } from "./power.ts";
import type { Machine } from "./shape.ts";

/** Of a fleet's memory: what a machine that has no agent yet is counted on to have. */
const SURE_MEMORY = 0.95;

/** Fills in `everyAgent`. */
export async function withServiceNeeds(
  operator: Operator,
  nodes: readonly Node[],
): Promise<readonly Node[]> {
  const search = { state: ["live", "away"], fields: ["id", "every_agent"] } as const;
  const agents = await searchAll(operator, "agents", search).catch((error: unknown) => {
    // Earlier releases reject the field.
    if (SchedulerError.is(error, "INVALID_CALL")) return [];
    throw error;
  });
  const needs = new Map(agents.map(({ id, every_agent }) => [id, every_agent]));
  return nodes.map((node) => ({
    ...node,
    everyAgent: node.lacksAgent ? node.ofFleet?.every_agent : needs.get(node.id),
  }));
}

/**
 * Returns the size of each node for a job with `count` nodes, among those with the most CPUs. Nodes
 * whose services take whole CPUs more count only if the job needs them. Undefined without a node.
 */
export function largestOf(nodes: readonly Node[]): ((count: number) => Machine) | undefined {
  const sizes = nodes
    .map((node) => ({ total: machineOf(node), left: sureSizeOf(node) }))
    .filter(({ left }) => left.cpus > 0 && left.mem > 0);
  const [largest] = sizes
    .map(({ total }) => total)
    .sort((a, b) => b.cpus - a.cpus || a.mem - b.mem || a.gpus - b.gpus);
  if (largest === undefined) return undefined;
  const peers = sizes
    .filter(({ total }) => total.cpus === largest.cpus && total.gpus >= largest.gpus)
    .map(({ left }) => left)
    .sort((a, b) => b.cpus - a.cpus);
  return (count) => {
    const used = peers.filter(({ cpus }) => Math.ceil(cpus) >= (peers[count - 1]?.cpus ?? 0));
    const least = (name: "cpus" | "mem" | "gpus") => Math.min(...used.map((it) => it[name]));
    return { cpus: least("cpus"), mem: least("mem"), gpus: least("gpus"), totalCpus: largest.cpus };
  };
}

/** Machines of one type differ by a few megabytes, and a job cannot shrink once it waits. */
function sureSizeOf(node: Node): Machine {
  const { resources, everyAgent, lacksAgent } = node;
  const margin = lacksAgent ? scalarIn(resources, "mem") * (1 - SURE_MEMORY) : 0;
  return machineOf(node, { ...everyAgent, mem: (everyAgent?.mem ?? 0) + margin });
}

/** What `used` leaves of the node. */
export function machineOf({ resources }: Node, used: Node["allocated"] = {}): Machine {
  const left = (name: string) =>
    Math.round((scalarIn(resources, name) - scalarIn(used, name)) * 1_000) / 1_000;
  const cpus = Math.min(left("cpus"), Math.floor(scalarIn(resources, "cpus")));
  return { cpus, mem: Math.floor(left("mem")), gpus: Math.floor(left("gpus")) };
}
