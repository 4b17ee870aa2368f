/** How the services framework and its tasks appear in the master's records. */
import type { FrameworkRef, TaskRecord } from "../records/records.ts";

export const SERVICES_FRAMEWORK = "marathon";

/** A real Marathon has the same name, but cannot have this principal. */
export function isServicesFramework({ principal }: Pick<FrameworkRef, "principal">): boolean {
  return principal === `rimrock:${SERVICES_FRAMEWORK}`;
}

/** The id of the service that launched a task. */
export function serviceOf({
  id,
  framework,
}: Pick<TaskRecord, "id" | "framework">): string | undefined {
  const path = /^(.+)\.instance-[0-9a-f-]{36}\./.exec(id)?.[1];
  return path && isServicesFramework(framework) ? `/${path.replaceAll("_", "/")}` : undefined;
}
