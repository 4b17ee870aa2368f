/** `/registrar(1)/registry`: the state as a Mesos registry. Omits empty lists, except agents. */
import {
  boolean,
  integer,
  type JsonText,
  list,
  type Members,
  message,
  messages,
  object,
  string,
} from "../../../protocol/wire/json-document.ts";
import { renderForDocuments } from "../../../resources/render.ts";
import {
  agentAttributes,
  agentDomain,
  isRegistered,
  unavailabilityMessage,
} from "../../facts/agent.ts";
import { masterInfo } from "../../facts/master-info.ts";
import { machineMessage, scheduleMessage } from "../../maintenance/schedule.ts";
import type { MachineRow } from "../../state/maintenance-rows.ts";
import type { AgentRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";
import { nanoseconds } from "../../state/turn.ts";
import { drainInfo } from "../agents.ts";
import { getQuota } from "../quota.ts";
import { getWeights } from "../weights.ts";
import {
  type LongJson,
  type LongText,
  listPieces,
  longDocument,
  objectPieces,
} from "./long-text.ts";

export function registryDocument(state: MasterState): LongText {
  const { machine, goneAgent } = state.tables;
  const machines = [...machine.values()];
  const quotas = getQuota(state).get_quota?.status.configs ?? [];
  const weights = getWeights(state).get_weights?.weight_infos ?? [];
  const gone = [...goneAgent.values()].map(({ id, goneMs }) => agentEntry(id, goneMs));
  return longDocument(state, ({ agents }) => {
    const [admitted, unreachable] = [agents.filter(isRegistered), agents.filter(isUnreachable)];
    return {
      gone: some(gone, (slaves) => object({ slaves: list(slaves) })),
      machines: some(machines, (all) => object({ machines: list(all.map(machineEntry)) })),
      master: object({ info: message("mesos.v1.MasterInfo", masterInfo(state)) }),
      minimum_capabilities: some(capabilitiesNeeded(agents, quotas.length > 0), list),
      quota_configs: some(quotas, (all) => messages("mesos.v1.quota.QuotaConfig", all)),
      schedules: some(machines, () =>
        messages("mesos.v1.maintenance.Schedule", [scheduleMessage(state)]),
      ),
      slaves: agentList(admitted, entry),
      unreachable: unreachable.length === 0 ? undefined : agentList(unreachable, unreachableEntry),
      weights: some(weights, (all) =>
        list(all.map((info) => object({ info: message("mesos.v1.WeightInfo", info) }))),
      ),
    };
  });
}

function some<T, R>(items: readonly T[], make: (items: readonly T[]) => R): R | undefined {
  return items.length === 0 ? undefined : make(items);
}

/** Rendered lazily, because there may be many agents. */
function agentList(agents: readonly AgentRow[], make: (agent: AgentRow) => JsonText): LongJson {
  const entries = (): Iterable<string> => listPieces(agents.map((agent) => () => [make(agent)]));
  return () => objectPieces({ slaves: agents.length === 0 ? undefined : entries });
}

function isUnreachable({ connection }: AgentRow): boolean {
  return connection.state === "UNREACHABLE";
}

/** An agent in the pre-v1 format. */
function entry(agent: AgentRow): JsonText {
  const [attributes, domain] = [agentAttributes(agent), agentDomain(agent)];
  return object({
    ...serviceMembers(agent),
    info: object({
      attributes: messages("mesos.v1.Attribute", attributes ?? []),
      checkpoint: boolean(true),
      domain: domain && message("mesos.v1.DomainInfo", domain),
      hostname: string(agent.hostname),
      id: object({ value: string(agent.id) }),
      port: integer(agent.port),
      resources: messages("mesos.v1.Resource", renderForDocuments(agent.total)),
    }),
  });
}

function unreachableEntry(agent: AgentRow): JsonText {
  const sinceMs = agent.connection.state === "UNREACHABLE" ? agent.connection.sinceMs : 0;
  return agentEntry(agent.id, sinceMs, serviceMembers(agent));
}

function agentEntry(id: string, sinceMs: number, members: Members = {}): JsonText {
  return object({
    ...members,
    id: object({ value: string(id) }),
    timestamp: message("mesos.v1.TimeInfo", nanoseconds(sinceMs)),
  });
}

function serviceMembers(agent: AgentRow): Members {
  const draining = drainInfo(agent);
  return {
    deactivated: boolean(agent.service.state !== "ACTIVE"),
    drain_info: draining && message("mesos.v1.DrainInfo", draining),
  };
}

/** The capabilities that a Mesos master would need to load this registry. */
function capabilitiesNeeded(agents: readonly AgentRow[], hasQuota: boolean): readonly JsonText[] {
  const needed = [
    ...(agents.some(({ service }) => service.state !== "ACTIVE") ? ["AGENT_DRAINING"] : []),
    ...(hasQuota ? ["QUOTA_V2"] : []),
  ];
  return needed.map((capability) => object({ capability: string(capability) }));
}

function machineEntry(machine: MachineRow): JsonText {
  return object({
    info: message("mesos.v1.MachineInfo", {
      id: machineMessage(machine),
      mode: machine.mode,
      unavailability: unavailabilityMessage(machine),
    }),
  });
}
