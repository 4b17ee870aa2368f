/** An agent as the documents show it; old clients call it a slave. */

import {
  boolean,
  double,
  integer,
  type JsonText,
  list,
  type Members,
  message,
  messages,
  object,
  seconds,
  string,
  strings,
} from "../../../protocol/wire/json-document.ts";
import { unreserved } from "../../../resources/algebra.ts";
import {
  attributesText,
  reservedText,
  resourcesText,
  unreservedText,
} from "../../../resources/document-text.ts";
import { renderForDocuments } from "../../../resources/render.ts";
import type { Resources } from "../../../resources/resource.ts";
import { agentAttributes, agentDomain, isInService } from "../../facts/agent.ts";
import type { AgentRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";
import { agentPid, drainInfo } from "../agents.ts";
import { type Holdings, mapAgents, renderAllocated, sumOf } from "../snapshot.ts";
import { type LongText, listPieces, longDocument, type Query } from "./long-text.ts";

/** The members common to `/state`, `/slaves` and `/state-summary`. */
export function agentMembers(agent: AgentRow, { used, offered }: Holdings): Members {
  const { id, total, registeredMs, reregisteredMs, service } = agent;
  const draining = drainInfo(agent);
  const [attributes, domain] = [agentAttributes(agent), agentDomain(agent)];
  return {
    id: string(id),
    hostname: string(agent.hostname),
    port: integer(agent.port),
    attributes: attributesText(attributes ?? []),
    domain: domain && message("mesos.v1.DomainInfo", domain),
    pid: string(agentPid(agent)),
    registered_time: seconds(registeredMs),
    reregistered_time: reregisteredMs === undefined ? undefined : seconds(reregisteredMs),
    resources: resourcesText(total),
    used_resources: resourcesText(sumOf(used)),
    offered_resources: resourcesText(sumOf(offered)),
    reserved_resources: reservedText(total, resourcesText),
    unreserved_resources: unreservedText(total),
    active: boolean(isInService(agent)),
    deactivated: boolean(service.state !== "ACTIVE"),
    version: string(agent.version),
    capabilities: strings(agent.capabilities),
    drain_info: draining && message("mesos.v1.DrainInfo", draining),
    // Whole seconds, as everywhere.
    estimated_drain_start_time_seconds:
      "startedMs" in service ? double(Math.floor(service.startedMs / 1_000)) : undefined,
  };
}

/** The resource messages that only `/slaves` shows. */
export function fullResourcesMembers({ total }: AgentRow, { used, offered }: Holdings): Members {
  const full = (resources: Resources): JsonText =>
    messages("mesos.v1.Resource", renderForDocuments(resources));
  return {
    reserved_resources_full: reservedText(total, full),
    unreserved_resources_full: full(unreserved(total)),
    used_resources_full: messages("mesos.v1.Resource", renderAllocated(used)),
    offered_resources_full: messages("mesos.v1.Resource", renderAllocated(offered)),
  };
}

/** `/slaves`: the agents that are connected, with their resources in full. Parameter: slave_id. */
export function slavesDocument(state: MasterState, { slave_id: id }: Query): LongText {
  const text = (agent: AgentRow, holdings: Holdings): JsonText | undefined => {
    if (id !== undefined && agent.id !== id) return undefined;
    return object({ ...agentMembers(agent, holdings), ...fullResourcesMembers(agent, holdings) });
  };
  return longDocument(state, (snapshot) => ({
    slaves: () => listPieces(mapAgents(snapshot, text)),
    recovered_slaves: list([]),
  }));
}
