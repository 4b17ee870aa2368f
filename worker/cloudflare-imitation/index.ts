/**
 * The entry point of `rimrock start --strict`: the unchanged Worker, inside an imitation of
 * Cloudflare's limits and latencies. `agent/dev/front-door/strict.ts` imitates the network
 * in front of it.
 * Nothing that is deployed imports this module.
 */

import worker, * as objects from "../index.ts";
import type { Env } from "../objects/env.ts";
import { DAILY_LIMITS } from "../protocol/cloudflare/free-plan.ts";
import { STRICT_PATH, type WorkerOrder } from "../protocol/cloudflare/strict.ts";
import { DOOR_KEY_HEADER } from "../protocol/front-door.ts";
import { defined } from "../std/assert.ts";
import { strictEnv } from "./bindings.ts";
import { Caller, countedFetch, newChain, running } from "./caller.ts";
import { freezeClock, tick } from "./clock.ts";
import { accountUse, refuseRequest, spend } from "./free-plan.ts";
import { emptyMeter, strict } from "./meter.ts";
import { evictObjects, strictObject } from "./object.ts";
import { trackStreams } from "./streams.ts";
import { trackTimers } from "./timers.ts";

freezeClock();
trackTimers();
trackStreams();
const realFetch = fetch.bind(globalThis);
Object.assign(globalThis, { fetch: countedFetch(fetchOrPing) });

export const DirectoryObject = strictObject("directory", objects.DirectoryObject);
export const FrameworkObject = strictObject("framework", objects.FrameworkObject);
export const MasterObject = strictObject("master", objects.MasterObject);
export const RelayObject = strictObject("relay", objects.RelayObject);

/** The edge keeps one application for each set of bindings. */
let edgeEnv: Env | undefined;
const origins = new Set<string>();

/** A master requests its own address, which is private here, and so out of its reach. */
async function fetchOrPing(...[input, init]: Parameters<typeof fetch>): Promise<Response> {
  const isPing = [...origins].some((origin) => input === `${origin}/ping`);
  return isPing ? (refuseRequest() ?? new Response("pong")) : await realFetch(input, init);
}

async function obey(request: Request, env: Env): Promise<Response> {
  const { settings, reset, evict, useUp = [] } = await request.json<WorkerOrder>();
  strict.settings = settings;
  if (reset) strict.meter = emptyMeter();
  for (const limit of useUp) spend(limit, DAILY_LIMITS[limit].amount);
  await evictObjects(env, evict);
  return Response.json({ ...strict.meter, ...(strict.isFreePlan && { today: accountUse() }) });
}

// biome-ignore lint/style/noDefaultExport: the platform looks for the handler there.
export default {
  fetch(request: Request, env: Env): Response | Promise<Response> {
    tick();
    const isFromProxy = request.headers.get(DOOR_KEY_HEADER) === env.RIMROCK_FRONT_DOOR_KEY;
    strict.isFreePlan = env.RIMROCK_PLAN === "free";
    if (isFromProxy && new URL(request.url).pathname === STRICT_PATH) return obey(request, env);
    origins.add(new URL(request.url).origin);
    const refusal = refuseRequest();
    if (refusal) return refusal;
    strict.meter.workerRequests++;
    edgeEnv ??= strictEnv(env, () => defined(running.getStore(), "the edge calls for a request"));
    return running.run(new Caller("edge", newChain("edge")), worker.fetch, request, edgeEnv);
  },
};
