/** A wrong call of the SDK or of the UI does not compile. `npm run types` checks this file. */

import type { Operator } from "../../worker/sdk/index.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { get, search, send } from "../../worker/ui/client/api.ts";
import { changeJobs, useJobs } from "../../worker/ui/client/jobs.ts";
import { useServices } from "../../worker/ui/client/services.ts";
import type { FilterNames } from "../../worker/ui/text/filters.ts";

export async function sdk(operator: Operator): Promise<void> {
  (await operator.call("GET /jobs/job", { name: "a" })).name satisfies string;
  await operator.call("PUT /policy", {}, { policy: "drf" });
  pathOf("GET /runs/:id", { id: "a" });
  // @ts-expect-error The path is wrong.
  await operator.call("GET /job", { name: "a" });
  // @ts-expect-error The method is wrong.
  await operator.call("PUT /jobs/job", { name: "a" });
  // @ts-expect-error A query parameter is missing.
  await operator.call("GET /jobs/job");
  // @ts-expect-error A path parameter is missing.
  pathOf("GET /runs/:id", {});
  // @ts-expect-error The parameter is unknown.
  await operator.call("GET /jobs", { limt: 1 });
  // @ts-expect-error The route has no parameters.
  await operator.records.read("GET /whoami", { limit: 1 });
  // @ts-expect-error The parameter is a number.
  await operator.records.search("tasks", { limit: "1" });
  // @ts-expect-error The body is missing.
  await operator.call("PUT /policy", {});
  // @ts-expect-error The body is wrong.
  await operator.call("PUT /policy", {}, { policy: 1 });
  // @ts-expect-error The response is another type.
  (await operator.call("GET /jobs/job", { name: "a" })).name satisfies number;
  // @ts-expect-error The search has not asked for this field.
  (await operator.records.search("tasks", { fields: ["id"] })).tasks[0]?.name;
}

export async function ui(): Promise<void> {
  (await get("GET /jobs/job", { name: "a" })).name satisfies string;
  (await send("POST /tokens", {}, { kind: "join" })).token satisfies string;
  ["state", "text"] satisfies FilterNames<"GET /jobs">;
  // @ts-expect-error The path is wrong.
  await get("GET /job", { name: "a" });
  // @ts-expect-error The events of services do not outdate a job.
  useServices("GET /jobs", {});
  // @ts-expect-error A query parameter is missing.
  useJobs("GET /jobs/job", {});
  // @ts-expect-error A path parameter is missing.
  await send("DELETE /tokens/:id");
  // @ts-expect-error The parameter is unknown.
  await changeJobs("POST /jobs/pause", { name: "a", due: "now" });
  // @ts-expect-error The route has no parameters.
  await get("GET /whoami", { limit: 1 });
  // @ts-expect-error The parameter is a number.
  await send("POST /services/scale", { id: "/a", instances: "1" });
  // @ts-expect-error The filter is unknown.
  ["stat"] satisfies FilterNames<"GET /jobs">;
  // @ts-expect-error The body is wrong.
  await send("POST /tokens", {}, { kind: 1 });
  // @ts-expect-error The response is another type.
  (await get("GET /jobs/job", { name: "a" })).name satisfies number;
  // @ts-expect-error The search has not asked for this field.
  (await search("tasks", { fields: ["id"] })).tasks[0]?.name;
}
