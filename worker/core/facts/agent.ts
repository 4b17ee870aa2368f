/**
 * Facts about an agent: its AgentInfo, whether it may be offered, and its machine's maintenance.
 * AgentInfo is stored without the agent's id and host name, so similar agents share one text.
 */

import type { AgentFeature } from "../../protocol/agents/abilities.ts";
import { SEEDS_ONCE_FEATURE } from "../../protocol/link/features.ts";
import { LOST_CONNECTION } from "../../protocol/records/agent-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { Recent } from "../../std/recent.ts";
import type { AgentConnection, AgentStanding } from "../state/agent-connection.ts";
import type { MachineRow } from "../state/maintenance-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored } from "../state/stored.ts";
import { machineKey } from "../state/tables.ts";

type InfoTexts = Pick<AgentRow, "info" | "attributes">;

/** Decoded texts to cache; a cluster has a few hundred distinct ones. */
const KEPT = 2_000;
const decoded = new Recent<string, mesos.AgentInfo>(KEPT);

export function infoTexts(info: mesos.AgentInfo): InfoTexts {
  const { id: _, attributes, ...others } = info;
  const text = (part: Partial<mesos.AgentInfo>): string =>
    encodeJson("mesos.v1.AgentInfo", { ...part, hostname: "" });
  return {
    info: text(others),
    ...(attributes !== undefined && attributes.length > 0 && { attributes: text({ attributes }) }),
  };
}

/** The agent's AgentInfo, id included. */
export function agentInfo(row: AgentRow): mesos.AgentInfo {
  const { id, hostname } = row;
  const attributes = agentAttributes(row);
  return { ...decode(row.info), id: { value: id }, hostname, ...(attributes && { attributes }) };
}

/** Agents with equal attributes share one list. */
export function agentAttributes({ attributes }: AgentRow): mesos.AgentInfo["attributes"] {
  return attributes === undefined ? undefined : decode(attributes).attributes;
}

/** Agents with equal info share one message. */
export function agentDomain({ info }: AgentRow): mesos.DomainInfo | undefined {
  return decode(info).domain;
}

function decode(text: string): mesos.AgentInfo {
  return decoded.of(text, (wanted) => decodeStored("mesos.v1.AgentInfo", wanted));
}

/** Whether both the agent and the operators allow offers. */
export function isInService({ connection, service }: AgentRow): boolean {
  if (connection.state !== "CONNECTED" || service.state !== "ACTIVE") return false;
  const standing = standingOf(connection);
  return standing === undefined || standing.state === "READY";
}

/** The agent's own report. A lost connection is an obstacle that it cannot report. */
export function standingOf({
  standing,
  disconnectedMs,
}: AgentConnection & { readonly state: "CONNECTED" }): AgentStanding | undefined {
  if (disconnectedMs === undefined || (standing && standing.state !== "READY")) return standing;
  return { state: "OBSTRUCTED", number: 0, obstacle: LOST_CONNECTION, sinceMs: disconnectedMs };
}

/** The scheduled machine with the agent's host name and IP address. */
export function machineOf(
  state: MasterState,
  { hostname, ip }: Pick<AgentRow, "hostname" | "ip">,
): MachineRow | undefined {
  return state.tables.machine.get(machineKey(hostname, ip));
}

/** Undefined if no maintenance is scheduled for the agent's machine. */
export function unavailabilityOf(
  state: MasterState,
  agent: AgentRow,
): mesos.Unavailability | undefined {
  const machine = machineOf(state, agent);
  return machine && unavailabilityMessage(machine);
}

export function unavailabilityMessage({
  startNs,
  durationNs,
}: Pick<MachineRow, "startNs" | "durationNs">): mesos.Unavailability {
  return {
    start: { nanoseconds: BigInt(startNs) },
    duration: durationNs === undefined ? undefined : { nanoseconds: BigInt(durationNs) },
  };
}

export function isRegistered({ connection }: AgentRow): boolean {
  return connection.state === "CONNECTED";
}

export function registeredAgents({ tables }: MasterState): readonly AgentRow[] {
  return [...tables.agent.values()].filter(isRegistered);
}

/** What the agent cannot run, because of its release, its configuration or its fleet. */
export function lacksOf({
  resolvesSecrets,
  mountsSharedVolumes,
  runsSeveralChecks,
  runsLauncher,
  sendsSignals,
  runsProjects,
  features,
  platform,
  hasOciRuntime,
  lacks = [],
  fleet,
}: Pick<
  AgentRow,
  | "resolvesSecrets"
  | "runsSeveralChecks"
  | "runsLauncher"
  | "sendsSignals"
  | "runsProjects"
  | "features"
  | "mountsSharedVolumes"
  | "platform"
  | "hasOciRuntime"
  | "lacks"
  | "fleet"
>): readonly AgentFeature[] {
  return [
    ...(resolvesSecrets ? [] : (["secrets"] as const)),
    ...(runsSeveralChecks ? [] : (["several_checks"] as const)),
    ...(mountsSharedVolumes ? [] : (["shared_volumes"] as const)),
    ...lacks,
    ...(platform ? [] : (["blobs"] as const)),
    ...(runsLauncher ? [] : (["launcher"] as const)),
    ...(sendsSignals ? [] : (["signals"] as const)),
    ...(runsProjects ? [] : (["projects"] as const)),
    ...(features?.includes(SEEDS_ONCE_FEATURE) ? [] : (["seeding"] as const)),
    // A runtime is of no use to an agent that runs no images itself.
    ...(hasOciRuntime || lacks.includes("images") ? [] : (["oci_runtime"] as const)),
    ...(fleet?.isTemporary ? (["volumes"] as const) : []),
  ];
}
