/**
 * The entry point of `rimrock start --strict`: the unchanged Worker, inside an imitation of
 * Cloudflare's limits and latencies. `agent/dev/front-door/strict.ts` imitates the network
 * in front of it.
 * Nothing that is deployed imports this module.
 */

import worker, * as objects from "../index.ts";
import type { Env } from "../objects/env.ts";
import { DOOR_KEY_HEADER } from "../protocol/front-door.ts";
import { STRICT_PATH, type WorkerOrder } from "../protocol/strict.ts";
import { defined } from "../std/assert.ts";
import { strictEnv } from "./bindings.ts";
import { Caller, countedFetch, newChain, running } from "./caller.ts";
import { freezeClock, tick } from "./clock.ts";
import { emptyMeter, strict } from "./meter.ts";
import { evictObjects, strictObject } from "./object.ts";
import { trackStreams } from "./streams.ts";
import { trackTimers } from "./timers.ts";

freezeClock();
trackTimers();
trackStreams();
Object.assign(globalThis, { fetch: countedFetch(fetch.bind(globalThis)) });

export const DirectoryObject = strictObject("directory", objects.DirectoryObject);
export const FrameworkObject = strictObject("framework", objects.FrameworkObject);
export const MasterObject = strictObject("master", objects.MasterObject);
export const RelayObject = strictObject("relay", objects.RelayObject);

/** The edge keeps one application for each set of bindings. */
let edgeEnv: Env | undefined;

async function obey(request: Request, env: Env): Promise<Response> {
  const { settings, reset, evict } = await request.json<WorkerOrder>();
  strict.settings = settings;
  if (reset) strict.meter = emptyMeter();
  await evictObjects(env, evict);
  return Response.json(strict.meter);
}

// biome-ignore lint/style/noDefaultExport: the platform looks for the handler there.
export default {
  fetch(request: Request, env: Env): Response | Promise<Response> {
    tick();
    const isFromProxy = request.headers.get(DOOR_KEY_HEADER) === env.RIMROCK_FRONT_DOOR_KEY;
    if (isFromProxy && new URL(request.url).pathname === STRICT_PATH) return obey(request, env);
    strict.meter.workerRequests++;
    edgeEnv ??= strictEnv(env, () => defined(running.getStore(), "the edge calls for a request"));
    return running.run(new Caller("edge", newChain("edge")), worker.fetch, request, edgeEnv);
  },
};
