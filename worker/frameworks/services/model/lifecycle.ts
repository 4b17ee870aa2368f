/** The options `restart` and `dependsOn`, which give a service the lifecycle of Compose. */

import type { Dependency } from "../../../protocol/services/policies.ts";
import {
  dependenciesOf,
  isPod,
  isResident,
  portsOf,
  type RunSpec,
} from "../../../protocol/services/run-spec.ts";
import type { Problems } from "../../task/refusal.ts";
import { routesOf } from "./hosts.ts";
import { absoluteId, parentOf } from "./ids.ts";

/** Whether an instance may stay exited. */
export function mayExit({ rimrock: { restart = "always" } }: RunSpec): boolean {
  return restart !== "always";
}

/** It has a public port. A random port on the host's network is only a default. */
export function hasClients(spec: RunSpec): boolean {
  if (routesOf(spec).length > 0 || spec.rimrock.publish?.length) return true;
  return portsOf(spec).some((it) => it.hostPort || (it.hostPort === 0 && it.containerPort));
}

/** By the ID of the dependency. */
export function conditionsOf({ id, rimrock }: RunSpec): ReadonlyMap<string, Dependency> {
  const named = Object.entries(rimrock.dependsOn ?? {});
  return new Map(named.map(([name, it]) => [absoluteId(name, parentOf(id)), it]));
}

export function* lifecycleProblems(spec: RunSpec): Problems {
  const { restart, maxRestarts } = spec.rimrock;
  if (maxRestarts !== undefined && restart !== "on-failure")
    yield ["/rimrock/maxRestarts", "needs 'restart: on-failure'"];
  for (const id of conditionsOf(spec).keys())
    if (parentOf(id) !== parentOf(spec.id) || !dependenciesOf(spec).includes(id))
      yield ["/rimrock/dependsOn", `'${id}' must be in the same project, and in 'dependencies'`];
  if (spec.rimrock.checkRules && isPod(spec))
    yield ["/rimrock/checkRules", "is not supported for pods"];
  if (!mayExit(spec)) return;
  const kind =
    (["everyAgent", "set", "pool"] as const).find((field) => spec.rimrock[field]) ??
    (isPod(spec) ? "containers" : isResident(spec) && "a volume of one instance");
  if (kind) yield ["/rimrock/restart", `must be 'always' in a service with ${kind}`];
}
