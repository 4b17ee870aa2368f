/**
 * V8 compiles a function at its first call, which would cost an isolate's first request more CPU
 * than the Free plan allows. So the edge serves some requests at start-up, whose limit is far
 * higher. They reach no binding: start-up allows no I/O, timers, randomness or bodies.
 */

import { serialize } from "hono/utils/cookie";
import { EncryptJWT } from "jose";
import { Keys } from "../auth/keys.ts";
import { signToken } from "../auth/tokens.ts";
import { firstListing } from "../directory/listing.ts";
import type { AppOptions } from "../http/app.ts";
import type { Applied } from "../ports/ports.ts";
import { UI_COOKIE_PREFIX } from "../protocol/agents/router.ts";
import { DEFAULT_CLUSTER } from "../protocol/deployment.ts";
import { systemRuntime } from "../runtime/runtime.ts";
import { assert, defined } from "../std/assert.ts";
import { ok } from "../std/result.ts";
import { Secret } from "../std/secret.ts";
import type { Env } from "./env.ts";

/** Signs only for the rehearsal's edge, which no request from outside reaches. */
export const REHEARSAL_SECRET = "0123456789abcdef".repeat(4);

const CALL = '{"type":"REVIVE","framework_id":{"value":"f"}}';

/** Stands for every object. */
const stub = {
  listing: async () => firstListing,
  admit: async () => ok({}),
  apply: async (): Promise<Applied> => ({ type: "REPLIED", reply: { type: "ACCEPTED" } }),
  fetch: async () => new Response(),
};

/** Rejects unless every request succeeds. */
export async function rehearse(
  createEdge: (env: Env, options: Partial<AppOptions>) => (request: Request) => Promise<Response>,
): Promise<void> {
  const objects = { idFromName: String, get: () => stub };
  // The edge uses nothing else of a namespace.
  const namespace = objects as unknown as DurableObjectNamespace;
  const env = { MASTER: namespace, RELAY: namespace, FRAMEWORK: namespace, DIRECTORY: namespace };
  const serve = createEdge(
    { ...env, RIMROCK_SECRET: REHEARSAL_SECRET },
    { runtime: { ...systemRuntime, uuid: () => "" }, log: () => {} },
  );
  const claims = { scope: DEFAULT_CLUSTER, kind: "operator", principal: "p", id: "" } as const;
  const keys = new Keys([new Secret(REHEARSAL_SECRET)]);
  const token = await signToken(keys, claims);
  const cookie = await sessionCookie(keys, token);
  const headers = { Authorization: `Bearer ${token.reveal()}`, "Content-Type": "application/json" };
  const post = new Request("https://edge.invalid/api/v1/scheduler", { method: "POST", headers });
  const arrayBuffer = async () => new TextEncoder().encode(CALL).buffer;
  for (const request of [
    new Request("https://edge.invalid/services", { headers: { Cookie: cookie } }),
    Object.assign(post, { arrayBuffer }),
  ])
    assert((await serve(request)).ok, `the rehearsal of ${request.url} succeeds`);
}

/** As `Cookies` makes it, but without a random initialization vector. */
async function sessionCookie(keys: Keys, token: Secret): Promise<string> {
  const [key] = await keys.of("sealing", { scope: DEFAULT_CLUSTER, purpose: "session" });
  const sealed = await new EncryptJWT({ secret: token.reveal() })
    .setProtectedHeader({ alg: "dir", enc: "A256GCM" })
    .setExpirationTime("60s")
    .setInitializationVector(new Uint8Array(12))
    .encrypt(defined(key, "there is a root secret"));
  return serialize(`${UI_COOKIE_PREFIX}-session-${DEFAULT_CLUSTER}-`, sealed, {
    secure: true,
    path: "/",
  });
}
