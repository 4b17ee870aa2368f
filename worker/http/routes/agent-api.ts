/**
 * `POST /agent/<agent_id>/api/v1`: an agent's operator API, reached through its relay because
 * agents only dial out. The agent's answer is streamed back as it arrives. The records of an
 * ATTACH_CONTAINER_INPUT are streamed to the agent, which decodes them.
 */

import { agentCalls, type CallAudit, type RelayedCallType } from "../../api/agent-calls.ts";
import { upgradeErrors } from "../../api/agent-errors.ts";
import { checkNeeds } from "../../api/call.ts";
import { relayErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { JSON_ONLY, readPost } from "../../api/request.ts";
import { fieldMissing, invalidCall } from "../../api/request-errors.ts";
import type { RelayedCall } from "../../ports/ports.ts";
import { upgradeProblem } from "../../protocol/agents/agent-upgrade.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import { UNDELIVERED_HEADER } from "../../protocol/trace.ts";
import { type EdgeAnswer, type EdgeContext, requestOf } from "../context.ts";
import { type Handlers, withBody } from "../handler.ts";
import { notServed } from "./master-api.ts";

export async function agentApiRoute(context: EdgeContext): Promise<EdgeAnswer> {
  const request = requestOf(context);
  if (request.method === "POST" && request.header("content-type") === "application/recordio") {
    // The agent rejects a wrong or missing record type.
    const records = request.header("message-content-type") ?? "";
    const body = context.req.raw.body ?? new Blob([]).stream();
    return await relayed(context, { call: { type: "ATTACH_CONTAINER_INPUT" }, records }, body);
  }
  const posted = await readPost(request, "mesos.v1.agent.Call", JSON_ONLY);
  if (!posted.ok) return posted.error;
  const { message: call } = posted.value;
  if (call.type === undefined) return fieldMissing("agent", "type");
  if (agentCalls[call.type].kind === "NOT_SERVED") return notServed(call.type);
  const missing = checkNeeds(call, agentCalls[call.type]);
  return missing ? invalidCall("agent", missing) : await relayed(context, { call });
}

/** Marks a 503 for a call that no agent has received, so that the client can safely repeat it. */
export function withDelivery(context: EdgeContext, answer: EdgeAnswer): EdgeAnswer {
  if (answer instanceof Response || answer.status !== 503) return answer;
  if (context.get("mayHaveReachedAgent")) return answer;
  return { ...answer, headers: { ...answer.headers, [UNDELIVERED_HEADER]: "true" } };
}

/** Both answer with the agent's status. */
export const agentUpgradeRoutes = {
  "GET /agent/:agent/upgrade": (context) => relayedUpgrade(context, {}),
  "POST /agent/:agent/upgrade": withBody(async (context, start) => {
    const problem = upgradeProblem(start);
    if (problem !== undefined) return upgradeErrors.UPGRADE_INVALID(problem);
    return await relayedUpgrade(context, { start });
  }),
} satisfies Partial<Handlers>;

/** An older agent sees only the UNKNOWN call, and answers 501. */
async function relayedUpgrade(
  context: EdgeContext,
  upgrade: link.UpgradeCall,
): Promise<EdgeAnswer> {
  const answer = await relayed(context, { call: { type: "UNKNOWN" }, upgrade });
  if (!(answer instanceof Response) || answer.status !== 501) return answer;
  await answer.body?.cancel();
  return upgradeErrors.UPGRADE_UNKNOWN();
}

function typeOf({ call, upgrade, port_forward }: RelayedCall): RelayedCallType {
  // It needs the same right as `rimrock exec`, which masters of every release can check.
  if (port_forward !== undefined) return "LAUNCH_NESTED_CONTAINER_SESSION";
  if (upgrade === undefined) return call.type ?? "UNKNOWN";
  return upgrade.start === undefined ? "GET_UPGRADE" : "UPGRADE_AGENT";
}

/** Only the start of a port forward is audited, not its connections. */
function auditOf({ port_forward }: RelayedCall): [] | [CallAudit] {
  if (port_forward === undefined) return [];
  const { start } = port_forward;
  if (start === undefined) return [{ call: "PORT_FORWARD", kind: "READ" }];
  const ports = start.ports?.filter((port) => port !== "").join(", ");
  const target = `task ${start.task_id}${ports ? ` port ${ports}` : ""}`;
  return [{ call: "PORT_FORWARD", kind: "CHANGE", target }];
}

export async function relayed(
  context: EdgeContext,
  call: RelayedCall,
  body?: ReadableStream<Uint8Array>,
  agent = context.req.param("agent") ?? "",
): Promise<EdgeAnswer> {
  // Any text will do: the master looks it up.
  const agentId = agent as AgentId;
  const { cluster, principal } = context.var;
  const type = typeOf(call);
  const audit = auditOf(call);
  const found = await cluster.master.relayOf(agentId, principal, type, ...audit);
  if (found === undefined) return relayErrors.AGENT_NOT_FOUND(agentId);
  if (typeof found !== "string" && "refused" in found) return refusedCall(found.refused);
  const { relayId, rights, isViewer } = typeof found === "string" ? { relayId: found } : found;
  const { accept, "message-accept": message_accept } = context.req.header();
  const complete = {
    ...(accept !== undefined && { accept }),
    ...call,
    request_id: principal.requestId,
    traceparent: principal.traceparent,
    ...(principal.proof && { proof: principal.proof }),
    ...(message_accept !== undefined && { message_accept }),
    ...(principal.value !== undefined && { principal: principal.value }),
    ...(isViewer && { is_viewer: true }),
  };
  const sent = rights === undefined ? complete : covered(complete, rights);
  context.set("mayHaveReachedAgent", true);
  const answer = await cluster.relay(relayId).call(relayId, agentId, sent, body);
  if (answer === "AGENT_NOT_CONNECTED" || answer === "TOO_MANY_CALLS")
    context.set("mayHaveReachedAgent", false);
  if (!(answer instanceof Response)) return relayErrors[answer](agentId);
  if (rights === undefined) return answer;
  if (answer.status === 403) await cluster.master.agentRefused(principal, type, ...audit);
  if (answer.status !== 501) return answer;
  await answer.body?.cancel();
  return relayErrors.AGENT_TOO_OLD(agentId);
}

/**
 * Agents, relays and edges of older releases drop unknown fields. Call and rights share one field,
 * so that no agent gets one without the other; it answers the bare cover with 501.
 */
function covered({ proof, ...call }: RelayedCall, rights: link.CallerRights): RelayedCall {
  // The relay needs the proof, to end the call when its credential is revoked.
  return {
    call: { type: "UNKNOWN" },
    proof,
    restricted: { call: { ...call, call_id: "" }, rights },
  };
}
