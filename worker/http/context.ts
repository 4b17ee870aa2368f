/** The shape of a route, and the adapters between the platform's HTTP types and `api/`. */

import type { Context } from "hono";
import type { Answer } from "../api/answer.ts";
import { type ApiRequest, type Checked, decoded, decodeText } from "../api/request.ts";
import { requestErrors } from "../api/request-errors.ts";
import type { Keys } from "../auth/keys.ts";
import type { Principal } from "../core/state/input.ts";
import type { DirectoryCache } from "../directory/cache.ts";
import type { HistoryDatabase } from "../history/database.ts";
import type { Cluster, ClusterEntry, Deployment, MeteredRequest } from "../ports/ports.ts";
import type { MessageName, Messages } from "../protocol/descriptors.ts";
import { REQUEST_BYTES } from "../protocol/limits.ts";
import { cursorHeaders, type EventCursor } from "../protocol/records/events.ts";
import { ERROR_CODE_HEADER, REQUEST_ID_HEADER, type Traced } from "../protocol/trace.ts";
import { decodeJson } from "../protocol/wire/json.ts";
import type { writeLog } from "../runtime/log.ts";
import { readRequestBody } from "../runtime/request-body.ts";
import type { Reservation } from "../runtime/reservation.ts";
import type { Authenticator } from "./authenticator.ts";
import type { UploadLimit } from "./blobs/limit.ts";
import type { BlobBucket } from "./blobs/store.ts";
import type { Bucket } from "./bucket.ts";

export interface EdgeEnv {
  readonly Variables: {
    trace: Traced & { readonly requestId: string };
    /** When the request arrived. */
    nowMs: number;
    /** Undefined: the console. */
    log: typeof writeLog | undefined;
    principal: Principal;
    cluster: Cluster;
    /** The cluster's entry in the directory. */
    entry: ClusterEntry;
    directory: DirectoryCache;
    /** For changes of the directory, which concern other clusters than the request's. */
    deployment: Deployment;
    metered: MeteredRequest | undefined;
    keys: Keys;
    authenticator: Authenticator;
    database: HistoryDatabase | undefined;
    /** The request's body once it has been read, so that a route can run again. */
    body: Checked<Uint8Array> | undefined;
    /** The memory for the body. Undefined for a built-in framework's request to the master. */
    reservation: Reservation | undefined;
    /** Set by a read of the master, for the headers of the answer. */
    readAt: EventCursor | undefined;
    /** Set once a call has left for an agent. */
    mayHaveReachedAgent: boolean | undefined;
    /** Keeps the last output of tasks. */
    bucket: Bucket | undefined;
    /** Keeps built images and large files. */
    blobs: BlobBucket | undefined;
    uploadLimit: UploadLimit;
  };
}

export type EdgeContext = Context<EdgeEnv>;

/** Streams arrive from the objects as a `Response` whose body passes through untouched. */
export type EdgeAnswer = Answer | Response;

export type Route = (context: EdgeContext) => EdgeAnswer | Promise<EdgeAnswer>;

export function toResponse(answer: EdgeAnswer, requestId: string): Response {
  if (answer instanceof Response) return withHeaders(answer, { [REQUEST_ID_HEADER]: requestId });
  const { status, body } = answer;
  const code = "code" in answer && { [ERROR_CODE_HEADER]: String(answer.code) };
  const headers = { ...answer.headers, ...code, [REQUEST_ID_HEADER]: requestId };
  // The platform would give an empty string a Content-Type.
  return new Response(body === "" ? null : body, { status, headers });
}

export function withReadAt(context: EdgeContext, answer: EdgeAnswer): EdgeAnswer {
  const cursor = context.get("readAt");
  if (cursor === undefined) return answer;
  const headers = cursorHeaders(cursor);
  return answer instanceof Response
    ? withHeaders(answer, headers)
    : { ...answer, headers: { ...answer.headers, ...headers } };
}

/** The headers of an object's answer are immutable. */
function withHeaders(answer: Response, headers: Readonly<Record<string, string>>): Response {
  const response = new Response(answer.body, answer);
  for (const [name, value] of Object.entries(headers)) response.headers.set(name, value);
  return response;
}

/** Restricts a route outside the contract to GET and HEAD. `allowed` is its 405's `Allow`. */
export function readOnly(allowed: string, route: Route): Route {
  return (context) => {
    const { method } = context.req;
    if (method === "GET" || method === "HEAD") return route(context);
    return requestErrors.METHOD_NOT_ALLOWED(method, allowed);
  };
}

export async function readJson<N extends MessageName>(
  context: EdgeContext,
  name: N,
): Promise<Checked<Messages[N]>> {
  const text = await readText(context);
  return text.ok ? decoded(decodeJson(name, text.value)) : text;
}

export function requestOf(context: EdgeContext): ApiRequest {
  const { raw } = context.req;
  return {
    method: raw.method,
    header: (name) => raw.headers.get(name) ?? undefined,
    bytes: (limit) => readCounted(context, limit),
  };
}

export async function readText(context: EdgeContext): Promise<Checked<string>> {
  const body = await readCounted(context, REQUEST_BYTES);
  return body.ok ? decodeText(body.value) : body;
}

/** Notes the body's length, which counts towards an authenticated caller's limit. */
async function readCounted(context: EdgeContext, limit: number): Promise<Checked<Uint8Array>> {
  const reservation = context.get("reservation");
  const body = context.get("body") ?? (await readRequestBody(context.req.raw, limit, reservation));
  const principal = context.get("principal");
  // Only a password leads to a second run.
  if (principal.proof?.salt !== undefined) context.set("body", body);
  if (!body.ok) return body;
  const reserved = reservation?.reserved;
  context.set("principal", {
    ...principal,
    ...(principal.proof && { bytes: body.value.length }),
    ...(reserved && { reserved }),
  });
  return body;
}

/**
 * workerd drops a connection whose request it has not read to the end. That can lose a 401, or the
 * retry with credentials that follows it. A stream of records may never end, so it stays unread.
 */
export async function discardBody(request: Request): Promise<void> {
  if (request.bodyUsed || request.body === null || request.body.locked) return;
  const { headers } = request;
  if (headers.get("Content-Type") === "application/recordio" && !headers.has("Content-Length"))
    return;
  if (Number(headers.get("Content-Length")) > REQUEST_BYTES) return;
  let bytes = 0;
  try {
    for await (const piece of request.body) {
      bytes += piece.length;
      if (bytes > REQUEST_BYTES) return;
    }
  } catch {
    // The client has left.
  }
}
