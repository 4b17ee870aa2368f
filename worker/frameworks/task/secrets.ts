/** Which of the cluster's secrets a definition needs at each launch. */

import type { Pod } from "../../protocol/services/pod.ts";
import type { TaskFields } from "../../protocol/services/task-fields.ts";

/** Without their keys, and without those that are declared and never used. */
export function secretNamesOf(definition: TaskFields | Pod): readonly string[] {
  const { secrets } = definition;
  if (Object.keys(secrets).length === 0) return [];
  const names = usesOf(definition).flatMap((use) =>
    typeof use === "object" && use.secret !== undefined
      ? (secrets[use.secret]?.source.split(":", 1) ?? [])
      : [],
  );
  return [...new Set(names)];
}

function usesOf(
  definition: TaskFields | Pod,
): readonly (string | { readonly secret?: string | undefined } | undefined)[] {
  if (!("containers" in definition)) {
    const { env, container } = definition;
    return [...Object.values(env), ...(container?.volumes ?? []), container?.docker?.pullConfig];
  }
  return [
    ...Object.values(definition.environment),
    ...definition.volumes,
    ...definition.containers.flatMap(({ environment, image }) => [
      ...Object.values(environment),
      image?.pullConfig,
    ]),
  ];
}
