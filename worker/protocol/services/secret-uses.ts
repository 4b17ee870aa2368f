/** Where a definition uses the cluster's secrets. */

import type { Pod } from "./pod.ts";
import type { TaskFields, Variables } from "./task-fields.ts";

export interface SecretUse {
  /** The stored secret, without the key within it. */
  readonly secret: string;
  readonly as: "variable" | "file" | "registry login";
  /** The variable's name, the file's path (a pod's volume name), or the image. */
  readonly name: string;
}

/** Leaves out the secrets that are declared and never used. */
export function secretUsesOf(definition: TaskFields | Pod): readonly SecretUse[] {
  const { secrets } = definition;
  if (Object.keys(secrets).length === 0) return [];
  const use = (as: SecretUse["as"], name = "", local?: string): SecretUse[] => {
    const [secret] = (local !== undefined && secrets[local]?.source.split(":", 1)) || [];
    return secret === undefined ? [] : [{ secret, as, name }];
  };
  const variables = (all: Variables) =>
    Object.entries(all).flatMap(([name, value]) =>
      typeof value === "object" ? use("variable", name, value.secret) : [],
    );
  if (!("containers" in definition)) {
    const { volumes = [], docker } = definition.container ?? {};
    return [
      ...variables(definition.env),
      ...volumes.flatMap(({ containerPath, secret }) => use("file", containerPath, secret)),
      ...use("registry login", docker?.image, docker?.pullConfig?.secret),
    ];
  }
  return [
    ...variables(definition.environment),
    ...definition.volumes.flatMap(({ name, secret }) => use("file", name, secret)),
    ...definition.containers.flatMap(({ environment, image }) => [
      ...variables(environment),
      ...use("registry login", image?.id, image?.pullConfig?.secret),
    ]),
  ];
}
