/**
 * The agents' link. A registration goes to the master, whose answer names the relay that takes all
 * the agent's other requests. Messages and errors are JSON.
 */

import { type Answer, type ErrorAnswer, messageAnswer } from "../../api/answer.ts";
import { linkErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { JSON_ONLY, type Posted, readPost } from "../../api/request.ts";
import {
  type CallInputAnswer,
  type LinkAnswer,
  POLL_HOLD_MS,
  type PollAnswer,
  type RelayPort,
} from "../../ports.ts";
import type { Messages } from "../../protocol/descriptors.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import type { RelayId } from "../../protocol/ids.ts";
import { CALL_REPLY_BYTES, REQUEST_BYTES } from "../../protocol/limits.ts";
import { sessionUnder } from "../../protocol/link/keys.ts";
import { unreachable } from "../../std/assert.ts";
import { Recent } from "../../std/recent.ts";
import { type EdgeContext, type Route, requestOf } from "../context.ts";

const PROTOCOL_VERSION = 1;

const RELAY_ID = /^relay-[1-9]\d{0,5}$/;
/** The relays that a master has confirmed to this isolate, as `<cluster id>/<relay id>`. */
const knownRelays = new Recent<string, true>(10_000);

/** A CallReply in JSON: its data in base64, plus the other fields. */
const CALL_REPLY_BODY_BYTES = Math.ceil((CALL_REPLY_BYTES * 4) / 3) + 64 * 1024;

export const linkRoutes = {
  "/agent-link/v1/register": register,
  "/agent-link/v1/relay/:relay/poll": toRelay("rimrock.link.PollRequest", (relay, id, posted) =>
    relay.poll(id, posted.message),
  ),
  "/agent-link/v1/relay/:relay/report": toRelay("rimrock.link.ReportRequest", (relay, id, posted) =>
    relay.report(id, posted.message, posted.body.length),
  ),
  "/agent-link/v1/relay/:relay/call-reply": toRelay(
    "rimrock.link.CallReply",
    (relay, id, posted) => relay.callReply(id, posted.message),
    CALL_REPLY_BODY_BYTES,
  ),
  "/agent-link/v1/relay/:relay/call-input": toRelay(
    "rimrock.link.CallInputRequest",
    (relay, id, posted) => relay.callInput(id, posted.message),
  ),
  "/agent-link/*": ({ req }: EdgeContext) => linkError(linkErrors.NOT_FOUND(req.path)),
};

export function linkError(
  { status, code, headers, body: message }: ErrorAnswer,
  challenge?: string,
): Answer {
  const answer = messageAnswer("rimrock.link.ErrorResponse", { code, message, challenge });
  return { status, headers: { ...headers, ...answer.headers }, body: answer.body };
}

export function unreadable(error: ErrorAnswer): Answer {
  return linkError(error.code === "METHOD_NOT_ALLOWED" ? error : linkErrors.BAD_REQUEST(error));
}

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
  });
}

type RelayAnswer = PollAnswer | LinkAnswer | CallInputAnswer;

type RelayRequest =
  `rimrock.link.${"PollRequest" | "ReportRequest" | "CallReply" | "CallInputRequest"}`;

function toRelay<N extends RelayRequest>(
  name: N,
  send: (relay: RelayPort, id: RelayId, posted: Posted<Messages[N]>) => Promise<RelayAnswer>,
  limit = REQUEST_BYTES,
): Route {
  return async (context) => {
    const { kind, proof } = context.get("principal");
    if (proof !== undefined && kind !== "agent") return linkError(linkErrors.WRONG_KEY());
    // The next line checks the id.
    const id = (context.req.param("relay") ?? "") as RelayId;
    if (!(await isRelay(context, id))) return linkError(linkErrors.RELAY_NOT_FOUND(id));
    const posted = await readPost(requestOf(context), name, { ...JSON_ONLY, limit });
    if (!posted.ok) return unreadable(posted.error);
    const { agent_id, session_id } = posted.value.message;
    // No registration has such ids. With a slash, a caller could pose as another key.
    if (checkIdentifier(agent_id.value) ?? checkIdentifier(session_id))
      return linkError(linkErrors.REGISTER_AGAIN());
    const message = { ...posted.value.message, session_id: sessionUnder(proof?.id, session_id) };
    return relayAnswer(
      context,
      await send(context.get("cluster").relay(id), id, { ...posted.value, message }),
    );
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

function relayAnswer(context: EdgeContext, answer: RelayAnswer): Answer {
  switch (answer.type) {
    case "REFUSED":
      return linkError(
        answer.code === "OVER_LIMIT" ? refusedCall(answer) : linkErrors[answer.code](),
      );
    case "COMMANDS":
      return messageAnswer("rimrock.link.PollResponse", {
        commands: answer.commands,
        output_tail_bytes: context.get("bucket")?.tailBytes,
      });
    case "DONE":
      return messageAnswer("rimrock.link.ReportResponse", {});
    case "PIECE": {
      const { data, last } = answer;
      return messageAnswer("rimrock.link.CallInputResponse", { data, last });
    }
    case "NOTHING":
      return messageAnswer("rimrock.link.CallInputResponse", {});
    default:
      return unreachable(answer);
  }
}
