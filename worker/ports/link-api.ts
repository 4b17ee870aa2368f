/** The link's checks and answers, shared by the edge's routes and the relay's sockets. */
import { type Answer, type ErrorAnswer, messageAnswer } from "../api/answer.ts";
import { edgeErrors, linkErrors } from "../api/edge-errors.ts";
import { refusedCall } from "../api/master-errors.ts";
import { decoded } from "../api/request.ts";
import type { Messages } from "../protocol/descriptors.ts";
import { checkIdentifier } from "../protocol/identifiers.ts";
import { CALL_REPLY_BYTES, REQUEST_BYTES } from "../protocol/limits.ts";
import { sessionUnder } from "../protocol/link/keys.ts";
import { decodeJson } from "../protocol/wire/json.ts";
import { unreachable } from "../std/assert.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { CallInputAnswer, LinkAnswer, PollAnswer, SocketGrant } from "./ports.ts";

export type RelayAnswer = PollAnswer | LinkAnswer | CallInputAnswer;

export type RelayRequest =
  `rimrock.link.${"PollRequest" | "ReportRequest" | "CallReply" | "CallInputRequest"}`;

/** A CallReply in JSON: its data in base64, plus the other fields. */
const CALL_REPLY_BODY_BYTES = Math.ceil((CALL_REPLY_BYTES * 4) / 3) + 64 * 1024;

export function bytesMaxOf(name: RelayRequest): number {
  return name === "rimrock.link.CallReply" ? CALL_REPLY_BODY_BYTES : REQUEST_BYTES;
}

/** Puts the message's session under the verified key. */
export function underKey<M extends Messages[RelayRequest]>(
  message: M,
  keyId: string | undefined,
): Result<M, Answer> {
  const { agent_id, session_id } = message;
  // No registration has such ids. With a slash, a caller could pose as another key.
  if (checkIdentifier(agent_id.value) ?? checkIdentifier(session_id))
    return err(linkError(linkErrors.REGISTER_AGAIN()));
  return ok({ ...message, session_id: sessionUnder(keyId, session_id) });
}

/** Checks a request from a socket as the edge checks a POST. */
export function readLine<N extends RelayRequest>(
  name: N,
  { body, bytes }: { readonly body: string; readonly bytes: number },
  keyId: string | undefined,
): Result<Messages[N], Answer> {
  const limit = bytesMaxOf(name);
  if (bytes > limit) return err(unreadable(edgeErrors.BODY_TOO_LARGE(limit)));
  const read = decoded(decodeJson(name, body));
  return read.ok ? underKey(read.value, keyId) : err(unreadable(read.error));
}

export function linkError(
  { status, code, headers, body: message }: ErrorAnswer,
  challenge?: string,
): Answer {
  const answer = messageAnswer("rimrock.link.ErrorResponse", { code, message, challenge });
  return { status, headers: { ...headers, ...answer.headers }, body: answer.body };
}

export function unreadable(error: ErrorAnswer): Answer {
  const keepsCode = error.code === "METHOD_NOT_ALLOWED" || error.status === 429;
  return linkError(keepsCode ? error : linkErrors.BAD_REQUEST(error));
}

export function relayAnswer(answer: RelayAnswer, { outputTailBytes }: SocketGrant): Answer {
  switch (answer.type) {
    case "REFUSED":
      return linkError(
        answer.code === "OVER_LIMIT" ? refusedCall(answer) : linkErrors[answer.code](),
      );
    case "COMMANDS":
      return messageAnswer("rimrock.link.PollResponse", {
        commands: answer.commands,
        endpoints: answer.endpoints,
        output_tail_bytes: outputTailBytes,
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
