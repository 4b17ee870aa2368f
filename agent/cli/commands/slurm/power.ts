/** The machines of fleets as Slurm's powered-down nodes, which take jobs although they are off. */

import { coversRole } from "../../../../worker/api/rights/acls.ts";
import type { ListedFleet, ListedFleetMachine } from "../../../../worker/protocol/fleets/fleets.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { type KnownAgent, knownAgents } from "../../toolkit/lookup/known-agents.ts";
import { knownFleets } from "../../toolkit/lookup/known-fleets.ts";
import { type Job, partitionsOfJob } from "./jobs.ts";
import { ALL_PARTITION, HAS_FEATURE } from "./labels.ts";
import { expandHosts } from "./values.ts";

/** Slurm's flags, with the suffix that each adds to a state. */
export const POWER_SUFFIXES = { powered_down: "~", powering_up: "#", powering_down: "%" } as const;

export interface Node extends KnownAgent {
  readonly ofFleet?: ListedFleet;
  /** Absent while the machine is on. Otherwise, `state` is that of its fleet. */
  readonly power?: keyof typeof POWER_SUFFIXES;
  /** It stands for a machine that its fleet may create, which will have another name. */
  readonly isUnnamed?: true;
  /** Its size is then that of its fleet. */
  readonly lacksAgent?: true;
  /** What `everyAgent` services need of it. Only `withServiceNeeds` sets it. */
  readonly everyAgent?: ListedFleet["every_agent"];
}

export interface Demand {
  readonly hasGpus: boolean;
  readonly role: string;
}

const POWER: { readonly [S in ListedFleetMachine["state"]]: Node["power"] } = {
  OFF: "powered_down",
  STARTING: "powering_up",
  ON: undefined,
  DRAINING: "powering_down",
  STOPPING: "powering_down",
};

/** The agents, and the machines that fleets can start. `report` is called if some are missing. */
export async function knownNodes(
  operator: Operator,
  report?: (sentence: string) => void,
): Promise<readonly Node[]> {
  const [agents, fleets] = await Promise.all([
    knownAgents(operator, report),
    knownFleets(operator),
  ]);
  const nodes = new Map<string, Node>(agents.map((agent) => [agent.id, agent]));
  for (const fleet of fleets) {
    for (const machine of fleet.machines) {
      const node = nodeOf(fleet, machine, nodes.get(machine.agent_id ?? ""));
      if (node) nodes.set(node.id, node);
    }
    const most = fleet.state === "DELETING" ? 0 : (fleet.spec.max ?? 0);
    for (let number = 1; number <= most - fleet.machines.length; number++) {
      const digits = `${number}`.padStart(`${most}`.length, "0");
      const node = withoutAgent(fleet, `${fleet.spec.name}-new${digits}`);
      nodes.set(node.id, { ...node, power: "powered_down", isUnnamed: true });
    }
  }
  return [...nodes.values()];
}

function nodeOf(
  fleet: ListedFleet,
  { name, state }: ListedFleetMachine,
  agent: KnownAgent | undefined,
): Node | undefined {
  const power = POWER[state];
  if (agent === undefined) return power && { ...withoutAgent(fleet, name), power };
  // A fleet does not start a machine that a person has drained.
  const isStopping = power === "powering_down" && agent.service === "DRAINED";
  const isAway = agent.service === "ACTIVE" && agent.state !== "ACTIVE";
  if (!power || !(agent.off || isStopping || isAway)) return { ...agent, ofFleet: fleet };
  return { ...agent, ...stateIn(fleet), power };
}

function withoutAgent(fleet: ListedFleet, hostname: string): Node {
  const { size: resources, attributes } = fleet;
  const unknown = { ip: undefined, version: "", allocated: {}, offered: {}, registered_at: null };
  const known = { id: hostname, hostname, resources, attributes };
  return { ...known, ...unknown, ...stateIn(fleet), lacksAgent: true };
}

function stateIn(
  fleet: ListedFleet,
): Pick<Node, "state" | "service" | "since" | "why" | "ofFleet"> {
  const isClosed = fleet.state === "PAUSED" || fleet.state === "DELETING";
  const state = isClosed ? "DEACTIVATED" : "ACTIVE";
  const why = isClosed ? `fleet ${fleet.spec.name} is ${fleet.state.toLowerCase()}` : undefined;
  return { state, service: state, since: undefined, why, ofFleet: fleet };
}

/** As its jobs know it. No resolver knows the hostname of a machine that a fleet has created. */
export function nameOfNode({ hostname, ip = hostname, ofFleet }: Node): string {
  return ofFleet?.spec.max === undefined ? hostname : ip;
}

export function isNodeNamed(node: Node, name: string): boolean {
  return name === node.hostname || name === nameOfNode(node);
}

/** Whether a job may wait for the node. A paused fleet can be resumed. */
export function takesJobs({ state, power, ofFleet }: Node): boolean {
  return ofFleet?.state !== "DELETING" && (state === "ACTIVE" || power !== undefined);
}

export function isPaused({ power, ofFleet }: Node): boolean {
  return power !== undefined && ofFleet?.state === "PAUSED";
}

/** A fleet with GPUs takes only work with GPUs, and one with `roles` only those. */
export function isOpenTo({ size, spec: { roles } }: ListedFleet, job: Demand): boolean {
  return (job.hasGpus || !size.gpus) && (roles === undefined || coversRole(roles, job.role));
}

/** Whether the fleet is starting a machine that suits the job. */
export function isStartingFor(fleet: ListedFleet, job: Job): boolean {
  const { machines, size, attributes } = fleet;
  const { gpus, mem, cpus, constraint = "", nodelist, exclude } = job.labels;
  const hasFeature = (term: string): boolean =>
    term.split(/[|()[\]]/).some((name) => attributes[name] === HAS_FEATURE);
  const isAllowed = (name: string): boolean =>
    (!nodelist || isAmong(name, nodelist)) && !(exclude && isAmong(name, exclude));
  return (
    machines.some(({ state, name }) => state === "STARTING" && isAllowed(name)) &&
    constraint.split(/[&,]/).filter(Boolean).every(hasFeature) &&
    Number(cpus ?? 0) / (job.run.gang ? job.run.instances : 1) <= (size.cpus ?? 0) &&
    isOpenTo(fleet, { hasGpus: gpus !== undefined, role: job.run.role }) &&
    Number(gpus ?? 0) <= (size.gpus ?? 0) &&
    Number(mem ?? 0) <= (size.mem ?? 0) &&
    partitionsOfJob(job).some((it) => it === ALL_PARTITION || it === attributes.partition)
  );
}

/** A fleet may name a machine by the first label of its hostname. */
function isAmong(name: string, hosts: string): boolean {
  try {
    return expandHosts(hosts).some((host) => `${host}.`.startsWith(`${name}.`));
  } catch {
    // Anyone may set a run's labels, and one bad list must not end squeue for everyone.
    return false;
  }
}
