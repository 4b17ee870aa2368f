/**
 * What capabilities rule out: whole agents, or some resources.
 *
 * Mesos' rules: A framework is offered agents with GPUs only if it has GPU_RESOURCES, agents
 * outside the master's region only with REGION_AWARE, revocable or shared resources only with
 * REVOCABLE_RESOURCES or SHARED_RESOURCES, and resources with more than one reservation only with
 * RESERVATION_REFINEMENT.
 *
 * An agent needs MULTI_ROLE to serve a MULTI_ROLE framework, and HIERARCHICAL_ROLE to serve a
 * nested role.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { GPU_MODEL_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import { add, withoutRefinements } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { spareCpus } from "../../resources/spare.ts";
import { agentAttributes, agentDomain } from "../facts/agent.ts";
import { admitsRole } from "../facts/fleet.ts";
import { hasCapability } from "../facts/framework.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import type { MasterSettings } from "../state/settings.ts";

export type MasterDomain = Pick<MasterSettings, "domain">;

/** A client may not use an agent if both `agent` and `client` hold. */
interface Mismatch {
  readonly reason:
    | "AGENT_NOT_MULTI_ROLE"
    | "AGENT_NOT_HIERARCHICAL"
    | "AGENT_NOT_STRICT"
    | "FRAMEWORK_NOT_GPU_AWARE"
    | "FRAMEWORK_NOT_REGION_AWARE";
  agent(agent: AgentRow, master: MasterDomain): boolean;
  client(framework: FrameworkRow, role: string, isStrict: boolean): boolean;
}
export type MismatchReason = Mismatch["reason"] | "AGENT_NOT_FOR_ROLE";

const mismatches: readonly Mismatch[] = [
  {
    reason: "AGENT_NOT_MULTI_ROLE",
    agent: ({ capabilities }) => !capabilities.includes("MULTI_ROLE"),
    client: (framework) => hasCapability(framework, "MULTI_ROLE"),
  },
  {
    reason: "AGENT_NOT_HIERARCHICAL",
    agent: ({ capabilities }) => !capabilities.includes("HIERARCHICAL_ROLE"),
    client: (_, role) => role.includes("/"),
  },
  {
    reason: "AGENT_NOT_STRICT",
    agent: ({ enforcesStrictIsolation }) => !enforcesStrictIsolation,
    client: ({ isTenant }, _, isStrict) => isStrict && isTenant === true,
  },
  {
    reason: "FRAMEWORK_NOT_GPU_AWARE",
    agent: isKeptForGpus,
    client: (framework) => !hasCapability(framework, "GPU_RESOURCES"),
  },
  {
    reason: "FRAMEWORK_NOT_REGION_AWARE",
    agent: isRemote,
    client: (framework) => !hasCapability(framework, "REGION_AWARE"),
  },
];

export function mismatchOf(
  master: MasterDomain & { readonly isStrict?: boolean },
  framework: FrameworkRow,
  role: string,
  agent: AgentRow,
): MismatchReason | undefined {
  const { isStrict = false } = master;
  // The built-in frameworks read this in their offers, because daemons of any role may run there.
  if (agent.fleet && !admitsRole(agent.fleet, role) && !builtInOfPrincipal(framework.principal))
    return "AGENT_NOT_FOR_ROLE";
  return mismatches.find(
    (each) => each.client(framework, role, isStrict) && each.agent(agent, master),
  )?.reason;
}

/** The same table for the engine: one bit for each entry that `holds`. */
export function mismatchBits(holds: (mismatch: Mismatch) => boolean): number {
  return mismatches.reduce((bits, each, at) => (holds(each) ? bits | (1 << at) : bits), 0);
}
export const MISMATCH_COMBINATIONS = 2 ** mismatches.length;

/** Earlier releases detected no GPUs on `process` agents, so all frameworks could use those. */
function isKeptForGpus(agent: AgentRow): boolean {
  const { total, lacks = [] } = agent;
  if (!total.some(({ name }) => name === "gpus")) return false;
  const isPlain = lacks.includes("cgroups") && lacks.includes("docker");
  return !(isPlain && agentAttributes(agent)?.some(({ name }) => name === GPU_MODEL_ATTRIBUTE));
}

/** An agent without a fault domain counts as local. */
function isRemote(agent: AgentRow, master: MasterDomain): boolean {
  const home = master.domain?.fault_domain?.region.name;
  if (home === undefined) return false;
  const region = agentDomain(agent)?.fault_domain?.region.name;
  return region !== undefined && region !== home;
}

/** Leaves out what the framework's capabilities do not cover. */
export function strip(framework: FrameworkRow, resources: Resources): Resources {
  const refined = hasCapability(framework, "RESERVATION_REFINEMENT");
  const revocable = hasCapability(framework, "REVOCABLE_RESOURCES");
  const shared = hasCapability(framework, "SHARED_RESOURCES");
  const kept = refined ? resources : withoutRefinements(resources);
  return kept.filter((r) => (revocable || !r.revocable) && (shared || !r.shared));
}

export function takesSpare(framework: FrameworkRow): boolean {
  return hasCapability(framework, "REVOCABLE_RESOURCES");
}

/** Adds so many thousandths of spare CPUs, if the framework takes them. */
export function withSpare(framework: FrameworkRow, resources: Resources, spare = 0): Resources {
  return spare > 0 && takesSpare(framework) ? add(resources, [spareCpus(spare)]) : resources;
}
