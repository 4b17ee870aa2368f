/**
 * `POST /agent/<agent_id>/api/v1`: an agent's operator API, reached through its relay because
 * agents only dial out. The agent's answer is streamed back as it arrives. The records of an
 * ATTACH_CONTAINER_INPUT are streamed to the agent, which decodes them.
 */

import { agentCalls, type RelayedCallType } from "../../api/agent-calls.ts";
import { upgradeErrors } from "../../api/agent-errors.ts";
import { checkNeeds } from "../../api/call.ts";
import { relayErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { JSON_ONLY, readPost } from "../../api/request.ts";
import { fieldMissing, invalidCall } from "../../api/request-errors.ts";
import type { RelayedCall } from "../../ports/ports.ts";
import { upgradeProblem } from "../../protocol/agent-upgrade.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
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

function typeOf({ call, upgrade }: RelayedCall): RelayedCallType {
  if (upgrade === undefined) return call.type ?? "UNKNOWN";
  return upgrade.start === undefined ? "GET_UPGRADE" : "UPGRADE_AGENT";
}

async function relayed(
  context: EdgeContext,
  call: RelayedCall,
  body?: ReadableStream<Uint8Array>,
): Promise<EdgeAnswer> {
  // Any text will do: the master looks it up.
  const agentId = (context.req.param("agent") ?? "") as AgentId;
  const { cluster, principal } = context.var;
  const type = typeOf(call);
  const found = await cluster.master.relayOf(agentId, principal, type);
  if (found === undefined) return relayErrors.AGENT_NOT_FOUND(agentId);
  if (typeof found !== "string" && "refused" in found) return refusedCall(found.refused);
  const { relayId, rights } = typeof found === "string" ? { relayId: found } : found;
  const { accept, "message-accept": message_accept } = context.req.header();
  const complete = {
    ...call,
    request_id: principal.requestId,
    traceparent: principal.traceparent,
    ...(principal.proof && { proof: principal.proof }),
    ...(accept !== undefined && { accept }),
    ...(message_accept !== undefined && { message_accept }),
    ...(principal.value !== undefined && { principal: principal.value }),
  };
  const sent = rights === undefined ? complete : covered(complete, rights);
  const answer = await cluster.relay(relayId).call(relayId, agentId, sent, body);
  if (!(answer instanceof Response)) return relayErrors[answer](agentId);
  if (rights === undefined) return answer;
  if (answer.status === 403) await cluster.master.agentRefused(principal, type);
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
