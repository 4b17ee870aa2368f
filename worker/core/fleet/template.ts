/** The agent that a machine of a fleet is expected to be, and what its fleet makes of an agent. */

import { FLEETS_MAX } from "../../protocol/fleets/fleet-spec.ts";
import { FLEET_ATTRIBUTE, type FleetSpec } from "../../protocol/fleets/fleets.ts";
import type { AgentId, RelayId, SessionId } from "../../protocol/ids.ts";
import { SEEDS_ONCE_FEATURE } from "../../protocol/link/features.ts";
import { add } from "../../resources/algebra.ts";
import { asConfigured } from "../../resources/conversion.ts";
import type { Resources } from "../../resources/resource.ts";
import { parseAttributesText, parseResourcesText } from "../../resources/text.ts";
import { assert } from "../../std/assert.ts";
import { Recent } from "../../std/recent.ts";
import { infoTexts, lacksOf } from "../facts/agent.ts";
import { isGpu } from "../facts/gpus.ts";
import type { FleetMembership, FleetRow, MachineFacts } from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { isTemporary } from "./machine.ts";

/** Agents find these by themselves. Guessing too little would start no machine to correct it. */
const ASSUMED = "disk:10000000;ports:[1-65535]";

const parsedResources = new Recent<string, Resources>(2 * FLEETS_MAX);

export function declaredResources({ resources }: Pick<FleetSpec, "resources">): Resources {
  return parsedResources.of(resources, (text) => {
    const parsed = parseResourcesText(text);
    assert(parsed.ok, "a fleet's resources are valid");
    return parsed.value;
  });
}

/** In the form of the agent's `--attributes`. */
export function attributesOf({ name, spec }: FleetRow): string {
  const own = isTemporary({ spec }) ? `${FLEET_ATTRIBUTE}:${name}` : "";
  return [own, spec.attributes?.trim()].filter(Boolean).join(";");
}

/** `isClosed`: the machine is to stop, so it takes no new work. */
export function membershipOf(fleet: FleetRow, { isClosed = false } = {}): FleetMembership {
  const roles = isClosed || fleet.mode === "DELETING" ? [] : fleet.spec.roles;
  return {
    name: fleet.name,
    isTemporary: isTemporary(fleet),
    isForGpus: declaredResources(fleet.spec).some(isGpu),
    ...(roles && { roles }),
  };
}

export function factsOf(agent: AgentRow): MachineFacts {
  const { info, attributes, networks, allowedCapabilities, enforcesStrictIsolation } = agent;
  return {
    ...{ info, attributes, networks, allowedCapabilities, enforcesStrictIsolation },
    total: asConfigured(agent.total),
    lacks: lacksOf(agent),
  };
}

function declaredFacts(fleet: FleetRow): MachineFacts {
  const declared = declaredResources(fleet.spec);
  const assumed = declaredResources({ resources: ASSUMED }).filter(
    ({ name }) => !declared.some((it) => it.name === name),
  );
  const attributes = parseAttributesText(attributesOf(fleet));
  assert(attributes.ok, "a fleet's attributes are valid");
  return {
    ...infoTexts({ hostname: "", attributes: attributes.value }),
    total: add(declared, assumed),
    lacks: [],
    enforcesStrictIsolation: true,
  };
}

/** It is in no table. Until a real machine has joined, it is assumed to run every kind of task. */
export function templateOf(fleet: FleetRow): AgentRow {
  return {
    // The casts brand placeholders that nothing looks up.
    ...{ seq: 0, id: "" as AgentId, relayId: "" as RelayId, sessionId: "" as SessionId },
    ...{ hostname: fleet.prefix ?? fleet.name, ip: "", port: 0, version: "", registeredMs: 0 },
    capabilities: ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT"],
    ...{ resolvesSecrets: true, runsSeveralChecks: true, mountsSharedVolumes: true },
    ...{ runsLauncher: true, sendsSignals: true, runsProjects: true, hasOciRuntime: true },
    ...{ platform: "any", features: [SEEDS_ONCE_FEATURE] },
    ...(fleet.learned ?? declaredFacts(fleet)),
    connection: { state: "CONNECTED" },
    service: { state: "ACTIVE" },
    fleet: membershipOf(fleet),
  };
}
