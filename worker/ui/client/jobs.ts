/** Reads and changes below `<cluster>/jobs`. */

import type { JsonRoute, ParametersOf, ResponseOf } from "../../protocol/http/contract.ts";
import { JOBS_FRAMEWORK, taskNameOf } from "../../protocol/jobs/framework.ts";
import type { ReadRoute } from "../../sdk/get.ts";
import { get, type Json, type SendArguments, send } from "./api.ts";
import { type Read, useRead } from "./read.ts";
import { Store, useStore } from "./store.ts";

/** A run that waits or is skipped makes no event. So reads poll, and follow this tab's changes. */
const changes = new Store(0);
const POLL_MS = { one: 10_000, list: 60_000 };

/** With `onlyOf`, the tasks of other jobs do not outdate the answer. */
export function useJobs<R extends Extract<ReadRoute, `GET /jobs${string}`>>(
  route: R,
  parameters: ParametersOf<R>,
  onlyOf?: string,
): Read<ResponseOf<R>> {
  const task = onlyOf && taskNameOf(onlyOf);
  return useRead(() => get(route, parameters), {
    keys: [route, parameters, useStore(changes)],
    on: [{ types: ["job"] }, { types: ["task"], framework: JOBS_FRAMEWORK, task }],
    isOfFramework: true,
    everyMs: route === "GET /jobs" ? POLL_MS.list : POLL_MS.one,
  });
}

export async function changeJobs<R extends Extract<JsonRoute, `POST /jobs${string}`>>(
  route: R,
  ...args: SendArguments<R>
): Promise<Json<ResponseOf<R>>> {
  const answer = await send(route, ...args);
  changes.set(changes.get() + 1);
  return answer;
}
