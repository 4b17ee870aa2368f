/**
 * Binds machines' keys to agents.
 *
 * 1. A key speaks for one connected agent at most, under the name with which it joined.
 * 2. Only a key's first registration may bring an id along, and only one that no other key holds.
 * 3. An agent that has registered with a key cannot return without one.
 * 4. A join token that other machines may have cannot claim an agent that was revoked after it was
 *    created, unless it restricts names.
 */

import type { CallError } from "../../api/master-errors.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { keyOfSession, sessionUnder } from "../../protocol/link/keys.ts";
import type * as link from "../../protocol/link/messages.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { isRegistered } from "../facts/agent.ts";
import { credentialOf, withFixedAttributes } from "../facts/credential.ts";
import type { CredentialRow } from "../state/access-rows.ts";
import { appendAudit } from "../state/audit-log.ts";
import type { Registration } from "../state/input.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { forgetAgent, notifyServices } from "./remove.ts";
import { agentSilent } from "./unreachable.ts";

/** Returns the registration with the key's session and its fixed attributes. */
export function checkKey(
  { state, principal }: Turn,
  { request, lacksRootSecret }: Registration,
): Result<link.RegisterRequest, CallError> {
  const { agent_info: info } = request;
  const agentId = info.id?.value;
  const key = credentialOf(state, principal.proof);
  if (principal.proof !== undefined && key?.machine === undefined) {
    return err({ code: "NOT_AUTHORIZED", action: "REGISTER_AGENT" });
  }
  if (agentId !== undefined && !lacksRootSecret && !mayClaim(state, key, agentId)) {
    return err({ code: "AGENT_ID_TAKEN", agentId });
  }
  if (key?.machine === undefined) return ok(request);
  const { name: allowed, attributes: fixed } = key.machine;
  if (info.hostname !== allowed) return err({ code: "NAME_FIXED", name: info.hostname, allowed });
  if (agentId === undefined && (request.tasks?.length || request.executors?.length)) {
    const message =
      "is missing; an agent that reports existing tasks or executors must send the ID that it registered with";
    return err({ code: "AGENT_INVALID", field: "agent_info.id", message });
  }
  const attributes = withFixedAttributes(info.attributes, fixed);
  if (!attributes.ok) return attributes;
  return ok({
    ...request,
    session_id: sessionUnder(key.id, request.session_id),
    agent_info: { ...info, attributes: attributes.value },
  });
}

function mayClaim(
  { index, tables }: MasterState,
  key: CredentialRow | undefined,
  agentId: string,
): boolean {
  const [holder] = index.keysOfAgent(agentId);
  if (holder !== undefined) return holder.id === key?.id;
  const { sessionId = "", revokedMs = -Infinity } = tables.agent.get(agentId) ?? {};
  const lastKeyId = keyOfSession(sessionId);
  if (key?.machine === undefined) return lastKeyId === undefined;
  if (lastKeyId !== undefined && tables.credential.has(lastKeyId)) return lastKeyId === key.id;
  return key.machine.agentId === undefined && (key.machine.openTokenMs ?? Infinity) > revokedMs;
}

/**
 * A machine that has lost its checkpoint gets a new id. Its former agent may still return, because
 * the registration may be a late copy. Earlier ones are forgotten: a key must not pile up rows.
 */
export function bindKey(turn: Turn, agentId: AgentId): void {
  const key = credentialOf(turn.state, turn.principal.proof);
  if (key?.machine === undefined || key.machine.agentId === agentId) return;
  const { agentId: before, formerAgentId } = key.machine;
  const earlier = agentUnder(turn, key, formerAgentId);
  if (earlier !== undefined && earlier.id !== agentId) forgetAgent(turn, earlier);
  disconnectMachine(turn, key);
  const machine = { ...key.machine, agentId, ...(before && { formerAgentId: before }) };
  turn.state.tables.credential.put({ ...key, machine });
  // Only the first binding: a machine must not be able to flush the audit log.
  if (before !== undefined) return;
  const change = { subject: `credential ${key.id}`, field: "agent", after: agentId };
  appendAudit(turn, { call: "AGENT_REGISTER", changes: [change] });
}

/** For a revoked key. Its agents that are already unreachable may still have tunnels. */
export function revokeMachine(turn: Turn, key: CredentialRow): void {
  for (const id of [key.machine?.agentId, key.machine?.formerAgentId]) {
    const agent = agentUnder(turn, key, id);
    if (agent === undefined) continue;
    turn.state.tables.agent.put({ ...agent, revokedMs: turn.nowMs });
    if (!isRegistered(agent)) notifyServices(turn, agent);
  }
  disconnectMachine(turn, key);
}

/** Ends the session of the key's agent, which becomes unreachable and keeps its tasks. */
function disconnectMachine(turn: Turn, key: CredentialRow): void {
  const agent = agentUnder(turn, key, key.machine?.agentId);
  if (agent !== undefined && isRegistered(agent)) agentSilent(turn, agent);
}

/** The agent, if its latest session belongs to the key. */
function agentUnder({ state }: Turn, key: CredentialRow, agentId = ""): AgentRow | undefined {
  const agent = state.tables.agent.get(agentId);
  return agent && keyOfSession(agent.sessionId) === key.id ? agent : undefined;
}
