/** Handles the relays' batches, and keeps their rosters up to date. */

import type { AgentId, RelayId, SessionId } from "../../protocol/ids.ts";
import { unreachable } from "../../std/assert.ts";
import { isStale } from "../facts/stale.ts";
import { operationApplied } from "../operation/feedback.ts";
import { watch } from "../relay/assign.ts";
import { pendingCommands } from "../relay/commands.ts";
import type { RelayBatch } from "../relay/exchange.ts";
import { RELAY_SILENCE_MS } from "../state/constants.ts";
import { count } from "../state/counters.ts";
import type { RelayReply, RosterEntry } from "../state/effect.ts";
import type { LinkChange, RelayMessage } from "../state/input.ts";
import type { AgentRow, RelayWatchRow } from "../state/rows.ts";
import { reply, sendCommands, type Turn } from "../state/turn.ts";
import { updatesReported } from "../task/update.ts";
import { executorExited, messageFromExecutor } from "./executors.ts";
import { linkChanged, standingReported } from "./service.ts";
import { spareReported } from "./spare.ts";
import { dropUndelivered } from "./undelivered.ts";
import { agentSilent } from "./unreachable.ts";

/** Refuses messages from stale sessions. A replaced relay may forward, but not report silence. */
export function relayBatch(turn: Turn, { relayId, relayLife, messages }: RelayBatch): void {
  const isReplaced = noteRelayLife(turn, relayId, relayLife) === "REPLACED";
  const replies: RelayReply[] = isReplaced ? [{ type: "REPLACED" }] : [];
  for (const message of messages) {
    // The relay's own alarm looks for silence, so both objects may sleep.
    if (message.type === "ALIVE" && message.rests && !isReplaced)
      turn.state.tables.relayWatch.delete(relayId);
    if (message.type === "ALIVE" && message.link && !isReplaced)
      replies.push(...linkReported(turn, message.link));
    if (message.type === "ALIVE" || (isReplaced && message.type === "SILENT")) continue;
    // The host's gate answers this.
    if (message.type === "CHECK_CALLER") continue;
    if (message.type === "STARTED") {
      if (message.acceptsTaskText === true) turn.state.taskTextRelays.add(relayId);
      else turn.state.taskTextRelays.delete(relayId);
      replies.push({ type: "ROSTER", agents: roster(turn, relayId) });
      continue;
    }
    const answer = agentMessage(turn, message);
    if (answer !== undefined) replies.push(answer);
  }
  reply(turn, { type: "RELAY_REPLY", replies });
}

function noteRelayLife(
  turn: Turn,
  relayId: RelayId,
  relayLife: number | undefined,
): "LATEST" | "REPLACED" {
  const { relay } = turn.state.tables;
  const row = relay.get(relayId);
  if (row === undefined) return "LATEST";
  const latest = row.life ?? 0;
  if (relayLife !== undefined && relayLife < latest) return "REPLACED";
  if (relayLife !== undefined && relayLife > latest) relay.put({ ...row, life: relayLife });
  watch(turn, relayId);
  return "LATEST";
}

function linkReported(turn: Turn, change: LinkChange): readonly RelayReply[] {
  const agent = turn.state.tables.agent.get(change.agentId);
  if (agent?.sessionId !== change.sessionId) return [];
  const changed = linkChanged(turn, agent, change);
  const numbers = dropUndelivered(turn, changed ?? agent, change.undelivered ?? []);
  // This may be a late copy of an old batch. The relay then answers that the agent is connected.
  if (changed !== undefined && !change.isConnected) introduceAgent(turn, changed);
  return numbers.length === 0 ? [] : [{ type: "DROPPED", agentId: agent.id, numbers }];
}

type AgentMessage = Exclude<RelayMessage, { type: "STARTED" | "ALIVE" | "CHECK_CALLER" }>;

function agentMessage(turn: Turn, message: AgentMessage): RelayReply | undefined {
  const isReport = message.type === "REPORT";
  const agentId = isReport ? (message.report.agent_id.value as AgentId) : message.agentId;
  const sessionId = isReport ? (message.report.session_id as SessionId) : message.sessionId;
  const agent = turn.state.tables.agent.get(agentId);
  const { updates = [], executor_messages = [] } = isReport ? message.report : {};
  count(turn, "messages_status_update", updates.length);
  count(turn, "messages_executor_to_framework", executor_messages.length);
  if (agent?.sessionId !== sessionId || agent.connection.state !== "CONNECTED") {
    if (message.type === "SILENT") return undefined;
    if (message.type !== "WHO_IS") count(turn, "dropped_messages");
    count(turn, "invalid_status_updates", updates.length);
    count(turn, "invalid_executor_to_framework_messages", executor_messages.length);
    return { type: "REGISTER_AGAIN", agentId, sessionId };
  }
  switch (message.type) {
    case "WHO_IS":
      return { type: "KNOWN", agent: entry(turn, agent) };
    case "ACKNOWLEDGED":
      acknowledgeCommands(turn, agent, message.commandNumber);
      return undefined;
    case "SILENT":
      agentSilent(turn, agent);
      return undefined;
    case "REPORT": {
      updatesReported(turn, agent, updates);
      for (const sent of executor_messages) messageFromExecutor(turn, agent, sent);
      // After the updates: an executor outlives its tasks.
      for (const exit of message.report.executor_exits ?? []) executorExited(turn, agent, exit);
      const { standing, spare } = message.report;
      if (standing !== undefined) standingReported(turn, agent, standing);
      if (spare !== undefined) spareReported(turn, agent, spare);
      return undefined;
    }
    default:
      return unreachable(message);
  }
}

function roster(turn: Turn, relayId: RelayId): RosterEntry[] {
  return turn.state.index
    .agentsOfRelay(relayId)
    .filter((agent) => agent.connection.state === "CONNECTED")
    .map((agent) => entry(turn, agent));
}

function entry(turn: Turn, agent: AgentRow): RosterEntry {
  const commands = isStale(agent) ? [] : pendingCommands(turn.state, agent.id);
  const { id: agentId, sessionId, connection } = agent;
  const isDisconnected = "disconnectedMs" in connection;
  return { agentId, sessionId, commands, ...(isDisconnected && { isDisconnected }) };
}

export function introduceAgent(turn: Turn, agent: AgentRow): void {
  turn.effects.push({ type: "ADD_TO_RELAY", relayId: agent.relayId, agent: entry(turn, agent) });
}

/** Wakes a silent relay that has agents, because only the relay detects their silence. */
export function relaySilent(turn: Turn, row: RelayWatchRow): void {
  const { relayId } = row;
  const { index, tables } = turn.state;
  if (!index.agentsOfRelay(relayId).some(({ connection }) => connection.state === "CONNECTED")) {
    tables.relayWatch.delete(relayId);
    return;
  }
  tables.relayWatch.put({ ...row, dueMs: turn.nowMs + RELAY_SILENCE_MS });
  turn.effects.push({ type: "WAKE_RELAY", relayId });
}

/** Resends rosters after a restart: effects may be lost, and a running relay would not ask. */
export function introduceAgents(turn: Turn): void {
  for (const agent of turn.state.tables.agent.values()) {
    if (agent.connection.state === "CONNECTED") introduceAgent(turn, agent);
  }
}

/** Starts every relay's silence timer after a restart. */
export function watchAllRelays(turn: Turn): void {
  for (const relay of turn.state.tables.relay.values()) watch(turn, relay.id);
}

/** The agent has everything up to this number on disk. */
export function acknowledgeCommands(turn: Turn, agent: AgentRow, number: number): void {
  const { index, tables, withheldCommands } = turn.state;
  for (const row of index.commandsOfAgent(agent.id)) {
    if (row.seq > number) break;
    tables.command.delete(String(row.seq));
    if (row.command.type === "APPLY_OPERATION") operationApplied(turn, row.command.uuid);
  }
  if (number < (withheldCommands.get(agent.id) ?? Number.POSITIVE_INFINITY)) return;
  sendCommands(turn, agent, [...pendingCommands(turn.state, agent.id)]);
}
