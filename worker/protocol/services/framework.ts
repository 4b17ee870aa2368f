/** How the services framework and its tasks appear in the master's records. */
import { builtInPrincipal } from "../access/built-in-principal.ts";
import type { TaskRecord } from "../records/records.ts";

export const SERVICES_FRAMEWORK = "marathon";

/** The IDs of the service's tasks start with this, also a pod's. The first slash is optional. */
export function taskIdPrefixOf(serviceId: string): string {
  return `${serviceId.replace(/^\//, "").replaceAll("/", "_")}.instance-`;
}

/** The id of the service that launched a task. */
export function serviceOf({
  id,
  framework,
}: Pick<TaskRecord, "id" | "framework">): string | undefined {
  const path = /^(.+)\.instance-[0-9a-f-]{36}\./.exec(id)?.[1];
  return path && framework.principal === builtInPrincipal(SERVICES_FRAMEWORK)
    ? `/${path.replaceAll("_", "/")}`
    : undefined;
}
