/**
 * The agents' link. A registration goes to the master, whose answer names the relay that takes all
 * the agent's other requests. Messages and errors are JSON.
 */

import { entranceErrors } from "../../api/access-errors.ts";
import { type Answer, messageAnswer } from "../../api/answer.ts";
import { linkErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { JSON_ONLY, type Posted, readPost } from "../../api/request.ts";
import {
  bytesMaxOf,
  linkError,
  type RelayAnswer,
  type RelayRequest,
  relayAnswer,
  underKey,
  unreadable,
} from "../../ports/link-api.ts";
import type { RelayPort, SocketGrant } from "../../ports/ports.ts";
import type { Messages } from "../../protocol/descriptors.ts";
import type { RelayId } from "../../protocol/ids.ts";
import { POLL_HOLD_MS } from "../../protocol/link/polls.ts";
import { systemRuntime } from "../../runtime/runtime.ts";
import { Recent } from "../../std/recent.ts";
import { type EdgeAnswer, type EdgeContext, type Route, requestOf } from "../context.ts";

const PROTOCOL_VERSION = 1;

const RELAY_ID = /^relay-[1-9]\d{0,5}$/;
/** The relays that a master has confirmed to this isolate, as `<cluster id>/<relay id>`. */
const knownRelays = new Recent<string, true>(10_000);

export const linkRoutes = {
  "/agent-link/v1/register": register,
  "/agent-link/v1/relay/:relay/socket": atRelay(upgrade),
  "/agent-link/v1/relay/:relay/poll": toRelay("rimrock.link.PollRequest", (relay, id, posted) =>
    relay.poll(id, posted.message),
  ),
  "/agent-link/v1/relay/:relay/report": toRelay("rimrock.link.ReportRequest", (relay, id, posted) =>
    relay.report(id, posted.message, posted.body.length, systemRuntime.memory.isolate),
  ),
  "/agent-link/v1/relay/:relay/call-reply": toRelay("rimrock.link.CallReply", (relay, id, posted) =>
    relay.callReply(id, posted.message),
  ),
  "/agent-link/v1/relay/:relay/call-input": toRelay(
    "rimrock.link.CallInputRequest",
    (relay, id, posted) => relay.callInput(id, posted.message),
  ),
  "/agent-link/*": ({ req }: EdgeContext) => linkError(linkErrors.NOT_FOUND(req.path)),
};

async function register(context: EdgeContext): Promise<Answer> {
  const posted = await readPost(requestOf(context), "rimrock.link.RegisterRequest", JSON_ONLY);
  if (!posted.ok) return unreadable(posted.error);
  const request = posted.value.message;
  const versions = { agent: request.protocol_version, master: PROTOCOL_VERSION };
  if (versions.agent !== versions.master) return linkError(linkErrors.PROTOCOL_VERSION(versions));
  const { cluster, principal, keys } = context.var;
  const applied = await cluster.master.apply(principal, {
    type: "AGENT_REGISTER",
    request,
    ...(request.agent_info.id && !keys.hasSecret && { lacksRootSecret: true }),
  });
  const reply = applied.type === "REPLIED" ? applied.reply : undefined;
  if (reply?.type === "REFUSED") return linkError(refusedCall(reply.error));
  if (reply?.type !== "REGISTERED") return linkError(linkErrors.MASTER_FAILED());
  return messageAnswer("rimrock.link.RegisterResponse", {
    agent_id: { value: reply.agentId },
    relay_id: reply.relayId,
    output_tail_bytes: context.var.bucket?.tailBytes,
    poll_hold_seconds: POLL_HOLD_MS / 1_000,
    accepts_usage: true,
    pushes_endpoints: true,
  });
}

function toRelay<N extends RelayRequest>(
  name: N,
  send: (relay: RelayPort, id: RelayId, posted: Posted<Messages[N]>) => Promise<RelayAnswer>,
): Route {
  return atRelay(async (context, id, grant) => {
    const posted = await readPost(requestOf(context), name, {
      ...JSON_ONLY,
      limit: bytesMaxOf(name),
    });
    if (!posted.ok) return unreadable(posted.error);
    // A reply waits for its reader, who may be slow. The relay counts what readers leave unread.
    if (name === "rimrock.link.CallReply") context.get("reservation")?.release();
    const message = underKey(posted.value.message, grant.keyId);
    if (!message.ok) return message.error;
    const relay = context.get("cluster").relay(id);
    return relayAnswer(await send(relay, id, { ...posted.value, message: message.value }), grant);
  });
}

async function upgrade(context: EdgeContext, id: RelayId, grant: SocketGrant): Promise<EdgeAnswer> {
  const { req } = context;
  if (req.method !== "GET" || req.header("Upgrade")?.toLowerCase() !== "websocket")
    return linkError(linkErrors.UPGRADE_REQUIRED());
  // Browsers let any page open a socket to any site. Agents send no Origin.
  if (req.header("Origin") !== undefined) return linkError(entranceErrors.CROSS_SITE());
  return await context.get("cluster").relay(id).openSocket(id, grant);
}

/** Admits machines to the relays that exist. */
function atRelay(
  serve: (context: EdgeContext, id: RelayId, grant: SocketGrant) => Promise<EdgeAnswer>,
): Route {
  return async (context) => {
    const { kind, proof } = context.get("principal");
    if (proof !== undefined && kind !== "agent") return linkError(linkErrors.WRONG_KEY());
    // The next line checks the id.
    const id = (context.req.param("relay") ?? "") as RelayId;
    if (!(await isRelay(context, id))) return linkError(linkErrors.RELAY_NOT_FOUND(id));
    const outputTailBytes = context.get("bucket")?.tailBytes;
    return await serve(context, id, {
      keyId: proof?.id,
      expiresMs: proof?.expiresMs,
      outputTailBytes,
    });
  };
}

/** The first call to an object creates it, so the master confirms every relay beyond its first. */
async function isRelay(context: EdgeContext, id: RelayId): Promise<boolean> {
  const name = `${context.get("entry").id}/${id}`;
  if (id === "relay-1" || knownRelays.get(name)) return true;
  const isKnown = RELAY_ID.test(id) && (await context.get("cluster").master.hasRelay(id));
  if (isKnown) knownRelays.set(name, true);
  return isKnown;
}
