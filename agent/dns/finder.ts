/** Finds a service by its name in DNS, in the agent's copy of the endpoints if that can say. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ResponseOf } from "../../worker/protocol/http/contract.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { err, ok } from "../../worker/std/result.ts";
import { type EndpointCopy, UNKNOWN } from "../endpoints/copy.ts";
import { type Poster, postErrorText } from "../host/link/poster.ts";
import type { Log } from "../host/log.ts";
import { Directory, type Found, PATIENCE_MS } from "./directory.ts";
import type { Find } from "./zone.ts";

/** Resolvers give up after 5 s. */
const READ_TIMEOUT_MS = 4_000;

export interface Sources {
  readonly endpoints: EndpointCopy;
  readonly poster: Poster;
  readonly log: Log;
}

/**
 * What the copy cannot say is read with the machine's own token. A restored copy serves only if
 * that fails.
 */
export function finderOf({ endpoints, poster, log }: Sources): Find {
  const read = (label: string) => readEndpoints(poster, label);
  const directory = new Directory({ read, monotonicMs: () => performance.now(), log });
  let isAway = false;
  return async (label, prefer) => {
    endpoints.follow();
    if (endpoints.isRestored && !isAway) {
      const late = sleep(PATIENCE_MS, undefined, { ref: false });
      const found = await Promise.race([directory.find(label), late]);
      if (found?.ok) return found;
      isAway = true;
    }
    const service = endpoints.find(label, prefer);
    return service === UNKNOWN ? await directory.find(label) : ok(service);
  };
}

async function readEndpoints(poster: Poster, label: string): Promise<Found> {
  const path = pathOf("GET /services/endpoints", { name: label });
  const answer = await poster.post(path, "", { method: "GET", timeoutMs: READ_TIMEOUT_MS });
  if (!answer.ok) return err(postErrorText(answer.error));
  try {
    const page: ResponseOf<"GET /services/endpoints"> = JSON.parse(answer.value);
    return ok(page.services[0]);
  } catch {
    return err("the response did not come from a Rimrock control plane");
  }
}
