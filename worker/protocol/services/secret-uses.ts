/** Where a definition uses the cluster's secrets. */

import type { App } from "./app.ts";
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

/** Starts a Compose service's Docker label, with a version for each of the project's secrets. */
export const SECRET_VERSIONS = "rimrock.secret-versions=";

/** By name: the versions that a Compose service was applied with. */
export function secretVersionsIn({ id, container, secrets }: App): ReadonlyMap<string, number> {
  const label = container?.docker?.parameters.find(
    ({ key, value }) => key === "label" && value.startsWith(SECRET_VERSIONS),
  );
  if (label === undefined) return new Map();
  const entries = label.value.slice(SECRET_VERSIONS.length).split(",");
  const project = id.slice(1, id.lastIndexOf("/") + 1);
  const names = (container?.volumes ?? [])
    .flatMap(({ secret = "" }) => secrets[secret]?.source ?? [])
    .filter((name) => name.startsWith(project));
  // An external secret has no version, and an empty entry if it is named like the project's own.
  if (names.length !== entries.length) return new Map();
  return new Map(
    names.flatMap((name, at) =>
      /^\d{1,10}$/.test(entries[at] ?? "") ? [[name, Number(entries[at])]] : [],
    ),
  );
}

/** Its tasks get those versions, so that a rollback brings the old values back. */
export function withSecretVersions(app: App): App {
  const versions = secretVersionsIn(app);
  if (versions.size === 0) return app;
  const pinned = (name: string): string =>
    versions.has(name) ? `${name}@${versions.get(name)}` : name;
  const secrets = Object.entries(app.secrets).map(([key, { source }]) => [
    key,
    { source: source.replace(/^[^:]+/, pinned) },
  ]);
  return { ...app, secrets: Object.fromEntries(secrets) };
}
