/** The definitions of steps: services that run once to completion, such as migrations. */

import type { App } from "../../../protocol/services/app.ts";
import {
  instancesOf,
  isPod,
  isResident,
  type RunSpec,
} from "../../../protocol/services/run-spec.ts";
import { withoutAliases } from "../../../protocol/tasks/segments.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import type { Problems } from "../../task/refusal.ts";
import { ID_LENGTH } from "./shared-schema.ts";

const SUFFIX = ".before";

/** The id of the step that runs a service's `rimrock.before`. */
export function beforeIdOf(serviceId: string): string {
  return serviceId + SUFFIX;
}

/** That step has the service's image, variables and mounts, and nothing that attracts requests. */
export function beforeStepOf(app: App): App {
  const { container, rimrock } = app;
  const {
    before,
    backup,
    hosts,
    publish,
    aliases,
    pool,
    set,
    keep,
    offline,
    checkHeaders,
    checkRules,
    restart,
    maxRestarts,
    ...options
  } = rimrock;
  const docker = container?.docker && {
    ...container.docker,
    parameters: container.docker.parameters.filter(({ key }) => key !== "entrypoint"),
  };
  return withoutUndefined({
    ...app,
    id: beforeIdOf(app.id),
    cmd: before,
    args: [],
    executor: "",
    instances: 1,
    labels: {},
    networks: withoutAliases(app.networks),
    healthChecks: [],
    readinessChecks: [],
    check: undefined,
    portDefinitions: app.portDefinitions && [],
    container:
      container &&
      withoutUndefined({ ...container, docker, portMappings: container.portMappings && [] }),
    rimrock: { ...options, step: true, everyAgent: false, canaries: 0 },
  });
}

export function* stepProblems(spec: RunSpec): Problems {
  const { step, before, offline = "never" } = spec.rimrock;
  if (!step && before === undefined) return;
  const path = step ? "/rimrock/step" : "/rimrock/before";
  if (isPod(spec)) yield [path, "is not supported for pods"];
  if (isResident(spec))
    yield [path, "cannot be used with a volume of one instance; write {shared: NAME, path: PATH}"];
  if (step) {
    for (const field of [
      "before",
      "everyAgent",
      "set",
      "pool",
      "canaries",
      "keep",
      "restart",
    ] as const)
      if (spec.rimrock[field])
        yield [`/rimrock/${field}`, "cannot be used in a step, which runs once"];
    if (offline !== "never")
      yield ["/rimrock/offline", "must be 'never' in a step, which runs once"];
    if (instancesOf(spec) > 1) yield ["/instances", "must be 1 for a step, or 0 to skip it"];
    return;
  }
  if (beforeIdOf(spec.id).length > ID_LENGTH)
    yield [path, `needs a service ID of at most ${ID_LENGTH - SUFFIX.length} characters`];
}
