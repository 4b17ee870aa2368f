/** `POST /probe`: one bounded measurement for `rimrock cluster check`, in a scratch cluster. */

import { directoryErrors } from "../../api/access-errors.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { oneOf, wholeNumber } from "../../api/parameters.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { fetchSigningKeys } from "../../auth/issuers.ts";
import type { ProbeObjects } from "../../ports/probe.ts";
import {
  EVICT_ALARM_SECONDS_MAX,
  probeSteps,
  type RoundTrip,
  SCRATCH_CLUSTER,
} from "../../protocol/cloudflare/probe.ts";
import { systemRuntime, within } from "../../runtime/runtime.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { type Handler, readQuery, reply } from "../handler.ts";

const ROUND_TRIP_MS = 12_000;
const ISSUERS_MAX = 20;

interface ProbeOptions {
  /** Absent where the objects are not the platform's. */
  readonly probeObjects?: ProbeObjects;
}

export function probeRoute({ probeObjects }: ProbeOptions): Handler<"POST /probe"> {
  return async (context) => {
    const { entry, directory, database, bucket } = context.var;
    const query = readQuery(context, {
      step: oneOf(probeSteps),
      alarm_seconds: wholeNumber({ min: 0, max: EVICT_ALARM_SECONDS_MAX }),
    });
    if (!query.ok) return query.error;
    const { step, alarm_seconds } = query.value;
    if (step === undefined)
      return requestErrors.PARAMETER_MISSING("step", `specify one of ${probeSteps.join(", ")}`);
    if (!SCRATCH_CLUSTER.test(entry.name)) return directoryErrors.NOT_SCRATCH(entry.name);
    // The cached list may still have a deleted cluster, whose objects must stay empty.
    const { clusters, issuers } = await directory.fresh();
    if (!clusters.some(({ id }) => id === entry.id))
      return directoryErrors.CLUSTER_NOT_FOUND(entry.name);
    const replyTrips = async (trips: readonly Promise<RoundTrip>[]) =>
      reply(context, { roundTrips: await Promise.all(trips) });
    switch (step) {
      case "database": {
        const read = database?.candidates(entry.id, { kind: "tasks", filter: {}, limit: 1 });
        return await replyTrips(read ? [timed("database", read)] : []);
      }
      case "bucket":
        return await replyTrips(bucket ? [timed("bucket", bucket.roundTrip(entry.id))] : []);
      case "issuers":
        return await replyTrips(
          issuers.slice(0, ISSUERS_MAX).map((one) => timed(one.name, fetchSigningKeys(one))),
        );
      case "own-address":
        return await replyTrips([timed(step, ping(new URL(context.req.url).origin))]);
      default:
        if (probeObjects === undefined) return edgeErrors.NOT_FOUND(context.req.path);
        return reply(context, await probeObjects(entry.id, { step, alarm_seconds }));
    }
  };
}

/** As the master does, to learn whether a limit of the account blocks the Worker. */
async function ping(origin: string): Promise<Result<void, string>> {
  try {
    const response = await fetch(`${origin}/ping`, { redirect: "manual" });
    await response.body?.cancel();
    return response.ok ? ok(undefined) : err(`HTTP ${response.status}`);
  } catch (error) {
    return err(String(error));
  }
}

async function timed(name: string, work: Promise<Result<unknown, string>>): Promise<RoundTrip> {
  const startMs = performance.now();
  const done = await within(systemRuntime, ROUND_TRIP_MS, work);
  const ms = performance.now() - startMs;
  if (done?.ok) return { name, ms };
  return { name, ms, error: done?.error ?? `no response within ${ROUND_TRIP_MS / 1_000} s` };
}
