/** An agent as constraints see it. */

import { comparedText } from "../../protocol/agents/attribute-text.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";

/**
 * An agent's identity, location and attributes, which placement constraints are checked against. It
 * is plain JSON, so a scheduler can store where its tasks run.
 */
export interface Site {
  readonly agentId: string;
  readonly hostname: string;
  /** Set only if the site was made from an offer. */
  readonly ip?: string;
  readonly region?: string;
  readonly zone?: string;
  /** Set if an offer said that a fleet stops its machine, by deleting it or switching it off. */
  readonly fleetKind?: "TEMPORARY" | "PERMANENT";
  /** Attribute values as strings, such as `2.5`, `[1-3,5-7]` or `{a,b}`. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** Returns the `Site` of an offer or an agent. */
export function siteOf(agent: mesos.Offer | mesos.AgentInfo): Site {
  const domain = agent.domain?.fault_domain;
  const ip = "url" in agent ? agent.url?.address.ip : undefined;
  const fleet = "agent_id" in agent ? agent.rimrock_terms?.fleet : undefined;
  // Of two attributes with one name, the first counts.
  const attributes = (agent.attributes ?? []).toReversed();
  return {
    agentId: ("agent_id" in agent ? agent.agent_id : agent.id)?.value ?? "",
    hostname: agent.hostname,
    ...(ip && { ip }),
    ...(domain && { region: domain.region.name, zone: domain.zone.name }),
    ...(fleet && { fleetKind: fleet.temporary ? "TEMPORARY" : "PERMANENT" }),
    attributes: Object.fromEntries(attributes.map((it) => [it.name, comparedText(it)])),
  };
}

/**
 * The host that programs get for connecting to an agent. A fleet invents the names of the machines
 * that it creates, so no resolver knows them.
 */
export function reachableHostOf({ hostname, ip = hostname, fleetKind }: Site): string {
  return fleetKind === "TEMPORARY" ? ip : hostname;
}

export function isHostname(field: string): boolean {
  return field === "hostname" || field === "@hostname";
}

export function fieldOf(site: Site, field: string): string | undefined {
  if (isHostname(field)) return site.hostname;
  if (field === "@region") return site.region;
  if (field === "@zone") return site.zone;
  return Object.hasOwn(site.attributes, field) ? site.attributes[field] : undefined;
}
