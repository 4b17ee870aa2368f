/** The shape of a route, and the adapters between the platform's HTTP types and `api/`. */
import type { Context } from "hono";
import type { Answer } from "../api/answer.ts";
import type { Identity } from "../api/authorizer.ts";
import { edgeErrors } from "../api/edge-errors.ts";
import { type ApiRequest, type Checked, decodeText, readBounded } from "../api/request.ts";
import { requestErrors } from "../api/request-errors.ts";
import type { Cluster } from "../ports.ts";
import { REQUEST_BYTES } from "../protocol/limits.ts";
import { err, ok } from "../std/result.ts";

export interface EdgeEnv {
  readonly Variables: {
    principal: Identity;
    cluster: Cluster;
    /** Whether an object last reported a full disk. Only then does `/health` call the master. */
    disk: { isFull: boolean };
  };
}

export type EdgeContext = Context<EdgeEnv>;

/** Streams arrive from the objects as a `Response` and pass through untouched. */
export type EdgeAnswer = Answer | Response;

export type Route = (context: EdgeContext) => EdgeAnswer | Promise<EdgeAnswer>;

export function toResponse(answer: EdgeAnswer): Response {
  if (answer instanceof Response) return answer;
  const { status, headers, body } = answer;
  // The platform would give an empty string a Content-Type.
  return new Response(body === "" ? null : body, { status, headers });
}

/** Restricts a route to GET and HEAD. `allowed` is the `Allow` header of its 405. */
export function readOnly(allowed: string, route: Route): Route {
  return (context) => {
    const { method } = context.req;
    if (method === "GET" || method === "HEAD") return route(context);
    return requestErrors.METHOD_NOT_ALLOWED(method, allowed);
  };
}

export function requestOf({ req: { raw } }: EdgeContext): ApiRequest {
  return {
    method: raw.method,
    header: (name) => raw.headers.get(name) ?? undefined,
    bytes: (limit) => readBytes(raw, limit),
  };
}

export async function readText({ req }: EdgeContext): Promise<Checked<string>> {
  const body = await readBytes(req.raw, REQUEST_BYTES);
  return body.ok ? decodeText(body.value) : body;
}

async function readBytes(request: Request, limit: number): Promise<Checked<Uint8Array>> {
  const length = request.headers.get("Content-Length") ?? "";
  if (Number(length) > limit) return err(edgeErrors.BODY_TOO_LARGE(limit));
  if (request.body === null) return ok(new Uint8Array());
  try {
    // The platform cuts a body off at its declared length, and reads it much faster in one piece.
    const bytes = /^\d{1,15}$/.test(length)
      ? new Uint8Array(await request.arrayBuffer())
      : await readBounded(request.body, limit);
    return bytes && bytes.length <= limit ? ok(bytes) : err(edgeErrors.BODY_TOO_LARGE(limit));
  } catch (cause) {
    return err(edgeErrors.BODY_BROKEN(cause));
  }
}
