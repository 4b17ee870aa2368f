/** An agent's row as a record. */

import { REVOKED_TEXT } from "../../protocol/records/alerts.ts";
import { type AgentRecord, type AgentRef, timeOf } from "../../protocol/records/records.ts";
import { reservedRoles, reservedTo } from "../../resources/algebra.ts";
import { attributesText } from "../../resources/document-text.ts";
import type { Resources } from "../../resources/resource.ts";
import { Recent } from "../../std/recent.ts";
import { agentAttributes, agentDomain, standingOf } from "../facts/agent.ts";
import { isOff } from "../facts/parked.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { amountsIn, shortPairs, shortText } from "./values.ts";

/** Similar agents share their attributes and their total, so a list converts each only once. */
const pairs = new Recent<string | undefined, AgentRecord["attributes"]>(1_000);
const totals = new Recent<Resources, Pick<AgentRecord, "total" | "reserved">>(200);

export function agentRecord(row: AgentRow): AgentRecord {
  const { id, hostname, ip, version, total, service } = row;
  const domain = agentDomain(row)?.fault_domain;
  return {
    id,
    hostname,
    ...agentStanding(row),
    fleet: row.fleet?.name,
    service: service.state,
    drain: drainRecord(row),
    ip,
    version,
    registered: timeOf(row.registeredMs),
    region: domain?.region.name,
    zone: domain?.zone.name,
    attributes: attributePairs(row),
    ...totals.of(total, amountsOfTotal),
  };
}

function drainRecord({ service }: AgentRow): AgentRecord["drain"] {
  if (!("config" in service)) return undefined;
  const { maxGracePeriodNs, markGone } = service.config;
  const { startedMs, movingUntilMs } = service;
  const killMs = movingUntilMs ?? startedMs;
  return {
    started: timeOf(startedMs),
    moving_until: movingUntilMs === undefined ? undefined : timeOf(movingUntilMs),
    deadline: maxGracePeriodNs && timeOf(killMs + Number(maxGracePeriodNs) / 1e6),
    mark_gone: markGone,
  };
}

export function agentRef({ tables }: MasterState, id: string): AgentRef {
  return { id, hostname: (tables.agent.get(id) ?? tables.goneAgent.get(id))?.hostname };
}

export function attributePairs(row: AgentRow): AgentRecord["attributes"] {
  return pairs.of(row.attributes, () => {
    const values: Record<string, string | number> = JSON.parse(
      attributesText(agentAttributes(row) ?? []),
    );
    return shortPairs(Object.entries(values).map(([name, value]) => [name, String(value)]));
  });
}

function amountsOfTotal(total: Resources): Pick<AgentRecord, "total" | "reserved"> {
  const reserved = reservedRoles(total).map((role) => [role, amountsIn(reservedTo(total, role))]);
  return { total: amountsIn(total), reserved: Object.fromEntries(reserved) };
}

export function agentStanding(
  row: AgentRow,
): Pick<AgentRecord, "state" | "since" | "obstacle" | "off"> {
  const { connection, service, revokedMs = -Infinity, reregisteredMs = row.registeredMs } = row;
  if (service.state === "DRAINED" && isOff(row))
    return { state: "DRAINED", since: timeOf(service.startedMs), off: true };
  if (connection.state === "UNREACHABLE") {
    const why = revokedMs >= reregisteredMs && { obstacle: REVOKED_TEXT };
    return { state: "UNREACHABLE", since: timeOf(connection.sinceMs), ...why };
  }
  // A lost connection must not hide a drain.
  const standing = service.state === "ACTIVE" ? standingOf(connection) : connection.standing;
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
