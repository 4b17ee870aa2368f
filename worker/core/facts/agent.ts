/**
 * What a row says of an agent: its AgentInfo, whether it may be offered, and the maintenance of its
 * machine.
 *
 * AgentInfo is kept as texts. What is an agent's own is in the row beside them, so that agents of
 * one kind in one place have the same texts, which are in memory once.
 */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { Recent } from "../../std/recent.ts";
import type { AgentRow, MachineRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored } from "../state/stored.ts";
import { machineKey } from "../state/tables.ts";

type InfoTexts = Pick<AgentRow, "info" | "attributes">;

/** Texts that are kept decoded: agents of one cluster have some hundred different ones. */
const KEPT = 2_000;
const decoded = new Recent<string, mesos.AgentInfo>(KEPT);

/** A row's texts of its AgentInfo. */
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

/** The same list for all agents that have the same; undefined: it has none. */
export function agentAttributes({ attributes }: AgentRow): mesos.AgentInfo["attributes"] {
  return attributes === undefined ? undefined : decode(attributes).attributes;
}

/** The same message for all agents of one place; undefined: nobody said where it is. */
export function agentDomain({ info }: AgentRow): mesos.DomainInfo | undefined {
  return decode(info).domain;
}

function decode(text: string): mesos.AgentInfo {
  return decoded.of(text, (wanted) => decodeStored("mesos.v1.AgentInfo", wanted));
}

/** Whether it may be offered, as far as the agent and operators are concerned. */
export function isInService({ connection, service }: AgentRow): boolean {
  if (connection.state !== "CONNECTED" || service.state !== "ACTIVE") return false;
  const { standing } = connection;
  return standing === undefined || standing.state === "READY";
}

/** The scheduled machine that the agent runs on: its host name and its address are the agent's. */
export function machineOf(
  state: MasterState,
  { hostname, ip }: Pick<AgentRow, "hostname" | "ip">,
): MachineRow | undefined {
  return state.tables.machine.get(machineKey(hostname, ip));
}

/** As offers show it; undefined: no maintenance of the agent's machine is scheduled. */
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
