/**
 * A project is the services of one group and role that use the private network or shared volumes.
 * Without WireGuard, they run on one agent.
 */

import { type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork, PRIVATE_NETWORK } from "../../../protocol/tasks/networks.ts";
import type { Problems } from "../../task/refusal.ts";
import { hasCustomExecutor } from "./pool.ts";

export function isInProject(spec: RunSpec): boolean {
  return isOnPrivateNetwork(spec) || sharedVolumesOf(spec).length > 0;
}

export function* projectProblems(spec: RunSpec, stored: RunSpec = spec): Problems {
  if (spec.rimrock.everyAgent && isInProject(spec))
    yield [
      "/rimrock/everyAgent",
      `cannot be used with shared volumes or the network ${PRIVATE_NETWORK}, which may be limited to one agent`,
    ];
  if (sharedVolumesOf(spec).length === 0) return;
  if (spec.role === "*") yield ["/role", "must not be '*' for a service with a shared volume"];
  if (stored.role !== spec.role && sharedVolumesOf(stored).length > 0)
    yield ["/role", `cannot change: the service's shared volumes are in the team '${stored.role}'`];
  if (hasCustomExecutor(spec)) yield ["/executor", "cannot be used with a shared volume"];
}
