/** Agents as operators see them, and the calls that take them out of service and back. */

import type { CallError } from "../../api/master-errors.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { DRAIN_DEADLINE_SECONDS, DRAIN_SECONDS_MAX } from "../../protocol/limits.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as protobuf from "../../protocol/v1/protobuf.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import { renderForDocuments } from "../../resources/render.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { hasJoined } from "../agent/register.ts";
import { markForgottenGone, markGone } from "../agent/remove.ts";
import { deactivateAgent, drainAgent, drainSafely, reactivateAgent } from "../agent/service.ts";
import { agentInfo, isInService, machineOf } from "../facts/agent.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import { drainConfigMessage } from "../relay/commands.ts";
import type { DrainConfig } from "../state/agent-service.ts";
import { movingUntilMs } from "../state/index.ts";
import type { AgentRow } from "../state/rows.ts";
import { carryOut, nanoseconds, type Turn } from "../state/turn.ts";
import { type Holdings, mapAgents, renderAllocated, type Snapshot } from "./snapshot.ts";

/** Omits unreachable agents. No agent is ever "recovered", because rows survive a restart. */
export function getAgents(snapshot: Snapshot): LongMessage<"mesos.v1.master.Response.GetAgents"> {
  return longMessage("mesos.v1.master.Response.GetAgents", (of) => [
    of.list("agents", () =>
      mapAgents(snapshot, (agent, holdings) => {
        const message = agentMessage(agent, holdings);
        // Mesos shows this pre-v1 field only here.
        return { ...message, agent_info: { ...message.agent_info, checkpoint: true } };
      }),
    ),
    of.list("recovered_agents", () => []),
  ]);
}

/** The agent's libprocess address, which old clients parse. */
export function agentPid({ ip, port }: AgentRow): string {
  return `slave(1)@${ip}:${port}`;
}

/** Undefined unless the agent is draining or drained. */
export function drainInfo({ service }: AgentRow): mesos.DrainInfo | undefined {
  if (service.state !== "DRAINING" && service.state !== "DRAINED") return undefined;
  return { state: service.state, config: drainConfigMessage(service.config) };
}

export function agentMessage(
  agent: AgentRow,
  { used, offered }: Holdings,
): master.ResponseGetAgentsAgent {
  const { version, registeredMs, reregisteredMs, total, capabilities } = agent;
  const drain_info = drainInfo(agent);
  return {
    agent_info: agentInfo(agent),
    active: isInService(agent),
    deactivated: agent.service.state !== "ACTIVE",
    version,
    pid: agentPid(agent),
    registered_time: nanoseconds(registeredMs),
    ...(reregisteredMs !== undefined && { reregistered_time: nanoseconds(reregisteredMs) }),
    total_resources: renderForDocuments(total),
    allocated_resources: renderAllocated(used),
    offered_resources: renderAllocated(offered),
    capabilities: capabilities.map((type) => ({ type })),
    ...(drain_info !== undefined && { drain_info }),
    ...("startedMs" in agent.service && {
      // In whole seconds, as Mesos shows it.
      estimated_drain_start_time: nanoseconds(Math.floor(agent.service.startedMs / 1_000) * 1_000),
    }),
  };
}

interface Drain {
  readonly agent: AgentRow;
  readonly config: DrainConfig;
}

/** Draining an agent and maintenance of its machine exclude each other. */
export function drainAgentCall(turn: Turn, { drain_agent: call }: master.Call): void {
  const graceNs = nanosecondsOf(call?.max_grace_period);
  const checked = checkDrain(turn, call ?? { agent_id: { value: "" } }, graceNs);
  carryOut(turn, checked, ({ agent, config }) => drainAgent(turn, agent, config));
}

export function safeDrainCall(turn: Turn, { safe_drain: call }: rimrock.Call): void {
  const asked = call ?? { agent_id: "" };
  carryOut(turn, checkSafeDrain(turn, asked), ({ agent, config }) => {
    const { deadline_seconds = DRAIN_DEADLINE_SECONDS } = asked;
    drainSafely(turn, agent, { config, untilMs: turn.nowMs + Math.ceil(deadline_seconds * 1_000) });
  });
}

function checkSafeDrain(turn: Turn, call: rimrock.SafeDrain): Result<Drain, CallError> {
  for (const field of ["deadline_seconds", "max_grace_seconds"] as const) {
    const seconds = call[field] ?? 0;
    if (!(seconds >= 0 && seconds <= DRAIN_SECONDS_MAX))
      return err({ code: "DRAIN_TIME_INVALID", field, most: DRAIN_SECONDS_MAX });
  }
  const { agent_id, max_grace_seconds: grace, mark_gone } = call;
  const graceNs = grace === undefined ? undefined : BigInt(Math.round(grace * 1e9));
  return checkDrain(turn, { agent_id: { value: agent_id }, mark_gone }, graceNs);
}

function checkDrain(
  turn: Turn,
  call: Pick<master.CallDrainAgent, "agent_id" | "mark_gone">,
  maxGracePeriodNs: bigint | undefined,
): Result<Drain, CallError> {
  const agentId = call.agent_id.value;
  if (maxGracePeriodNs !== undefined && maxGracePeriodNs < 0n) {
    return err({ code: "GRACE_PERIOD_NEGATIVE", agentId });
  }
  const agent = namedAgent(turn, agentId);
  if (!agent.ok) return agent;
  if (machineOf(turn.state, agent.value) !== undefined) {
    return err({ code: "AGENT_IN_MAINTENANCE", agentId, hostname: agent.value.hostname });
  }
  if (!agent.value.capabilities.includes("AGENT_DRAINING")) {
    return err({ code: "AGENT_CANNOT_DRAIN", agentId, hostname: agent.value.hostname });
  }
  const config = {
    maxGracePeriodNs: maxGracePeriodNs?.toString(),
    markGone: call.mark_gone === true,
  };
  return ok({ agent: agent.value, config });
}

function nanosecondsOf(duration: protobuf.Duration | undefined): bigint | undefined {
  if (duration === undefined) return undefined;
  return (duration.seconds ?? 0n) * 1_000_000_000n + BigInt(duration.nanos ?? 0);
}

/** Also accepts an agent that is unreachable, forgotten or already gone. */
export function markAgentGone(turn: Turn, { mark_agent_gone: call }: master.Call): void {
  const { agent, goneAgent } = turn.state.tables;
  carryOut(turn, checkGone(turn, call?.agent_id.value ?? ""), (id) => {
    const row = agent.get(id);
    if (row !== undefined) markGone(turn, row);
    else if (!goneAgent.has(id)) markForgottenGone(turn, id);
  });
}

function checkGone({ state }: Turn, agentId: string): Result<AgentId, CallError> {
  const { agent, goneAgent } = state.tables;
  const isKnown = agent.has(agentId) || goneAgent.has(agentId) || hasJoined(state, agentId);
  // Each of these shows that it is an agent's ID.
  return isKnown ? ok(agentId as AgentId) : err({ code: "AGENT_NOT_FOUND", agentId });
}

/** Stops offering the agent and keeps its tasks. A drained agent stays drained. */
export function deactivateAgentCall(turn: Turn, { deactivate_agent: call }: master.Call): void {
  const agent = namedAgent(turn, call?.agent_id.value ?? "");
  carryOut(turn, agent, (row) => deactivateAgent(turn, row));
}

export function reactivateAgentCall(turn: Turn, { reactivate_agent: call }: master.Call): void {
  const checked = checkReactivation(turn, call?.agent_id.value ?? "");
  carryOut(turn, checked, (agent) => reactivateAgent(turn, agent));
}

function checkReactivation(turn: Turn, agentId: string): Result<AgentRow, CallError> {
  const agent = namedAgent(turn, agentId);
  if (!agent.ok) return agent;
  const { state } = agent.value.service;
  if (state === "ACTIVE")
    return err({ code: "AGENT_ACTIVE", agentId, hostname: agent.value.hostname });
  // The order to stop its machine may be on its way.
  if (agent.value.fleet && isDrainedByFleet(agent.value) && state === "DRAINED")
    return err({ code: "AGENT_PARKED", agentId, hostname: agent.value.hostname });
  // While services move, the agent has killed nothing, so the drain can be cancelled.
  if (state === "DRAINING" && movingUntilMs(agent.value) === undefined)
    return err({ code: "AGENT_STILL_DRAINING", agentId, hostname: agent.value.hostname });
  return agent;
}

/** The agent that a call names, even if it is unreachable. */
export function namedAgent(turn: Turn, agentId: string): Result<AgentRow, CallError> {
  const agent = turn.state.tables.agent.get(agentId);
  return agent === undefined ? err({ code: "AGENT_UNKNOWN", agentId }) : ok(agent);
}
