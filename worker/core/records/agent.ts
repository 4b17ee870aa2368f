/** An agent's row as a record. */

import { type AgentRecord, timeOf } from "../../protocol/records/records.ts";
import { reservedRoles, reservedTo } from "../../resources/algebra.ts";
import { attributesText } from "../../resources/document-text.ts";
import { agentAttributes, agentDomain } from "../facts/agent.ts";
import type { AgentRow } from "../state/rows.ts";
import { amountsIn, shortPairs, shortText } from "./values.ts";

export function agentRecord(row: AgentRow): AgentRecord {
  const { id, hostname, ip, version, total, service } = row;
  const domain = agentDomain(row)?.fault_domain;
  const attributes: Record<string, string | number> = JSON.parse(
    attributesText(agentAttributes(row) ?? []),
  );
  return {
    id,
    hostname,
    ...agentStanding(row),
    service: service.state,
    ip,
    version,
    registered: timeOf(row.registeredMs),
    region: domain?.region.name,
    zone: domain?.zone.name,
    attributes: shortPairs(
      Object.entries(attributes).map(([name, value]) => [name, String(value)]),
    ),
    total: amountsIn(total),
    reserved: Object.fromEntries(
      reservedRoles(total).map((role) => [role, amountsIn(reservedTo(total, role))]),
    ),
  };
}

export function agentStanding({
  connection,
  service,
}: AgentRow): Pick<AgentRecord, "state" | "since" | "obstacle"> {
  if (connection.state === "UNREACHABLE")
    return { state: "UNREACHABLE", since: timeOf(connection.sinceMs) };
  const { standing } = connection;
  if (standing?.state === "LEFT") return { state: "STOPPED", since: timeOf(standing.sinceMs) };
  if (standing?.state === "OBSTRUCTED")
    return {
      state: "OBSTRUCTED",
      since: timeOf(standing.sinceMs),
      obstacle: shortText(standing.obstacle),
    };
  return {
    state: service.state,
    since: "startedMs" in service ? timeOf(service.startedMs) : undefined,
  };
}
