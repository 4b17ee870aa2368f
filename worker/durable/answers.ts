/** The forms in which the master's host answers the edge. `objects/stubs.ts` reads them. */

import type { CallError } from "../api/master-errors.ts";
import type { Applied, RefusedRead } from "../ports/ports.ts";
import { NO_ROOM } from "../runtime/reservation.ts";
import type { LongReads } from "./long-reads.ts";

export function refusal(error: CallError): Applied {
  return { type: "REPLIED", reply: { type: "REFUSED", error } };
}

export const NO_ROOM_REFUSAL = refusal({ code: "OVER_LIMIT", ...NO_ROOM });

/** `body` undefined: too many reads wait. */
export function readAnswer(body: ReadBody, headers: Readonly<Record<string, string>>): Response {
  return body === undefined ? new Response(null, { status: 503 }) : new Response(body, { headers });
}

export function refusedAnswer(refused: CallError): Response {
  const answer: RefusedRead = { refused };
  return Response.json(answer, { status: 403 });
}

type ReadBody = Awaited<ReturnType<LongReads["body"]>>;
