/** What one instance of a service asks of an agent. */

import {
  type Ability,
  containerAbilities,
  uriAbilities,
} from "../../../protocol/agents/abilities.ts";
import { ATTACHED_LABEL } from "../../../protocol/services/one-off.ts";
import {
  acceptedRolesOf,
  constraintsOf,
  executorSizesOf,
  isPod,
  persistentVolumesOf,
  portsOf,
  type RunSpec,
  sharedVolumesOf,
  tasksOf,
} from "../../../protocol/services/run-spec.ts";
import { networkAbilities } from "../../../protocol/tasks/networks.ts";
import { gpuConstraints } from "../../../sdk/placement/gpus.ts";
import type { Needs, PartNeeds } from "../../../sdk/placement/needs.ts";
import { placementConstraints } from "../../task/constraints.ts";
import { taskAbilities } from "../../task/container-info.ts";
import { bindAnyPorts } from "../../task/ports.ts";
import { commonNeeds } from "../../task/task-info.ts";
import { podContainerInfo, sharedContainerInfo } from "./launch.ts";

/**
 * Has a part for each task, and then one for the executor, if there is one. `keptPorts` are the
 * host ports of an earlier launch, which a member of a set takes again.
 */
export function needsOf(spec: RunSpec, keptPorts: readonly number[] = []): Needs {
  const asked = portsOf(spec).filter(({ hostPort }) => hostPort !== undefined);
  const fixed = new Set(asked.map(({ hostPort }) => hostPort));
  const ports = asked.map(({ container, hostPort }, index) => {
    const kept = keptPorts[index] ?? 0;
    return { container, number: hostPort || (fixed.has(kept) ? 0 : kept) };
  });
  const tasks = isPod(spec) ? spec.containers : [{ name: undefined, resources: spec }];
  const parts = tasks.map(
    ({ name, resources }): PartNeeds => ({
      ...commonNeeds(resources),
      ports: ports.filter(({ container }) => container === name).map(({ number }) => number),
    }),
  );
  const executor = executorSizesOf(spec);
  const abilities = [...new Set(runtimeAbilities(spec))];
  if (Object.keys(spec.secrets).length > 0) abilities.push("secrets");
  const shared = sharedVolumesOf(spec);
  if (shared.length > 0) abilities.push("shared_volumes");
  if (shared.some((it) => it.containerPath.startsWith("/") || it.mode === "RO"))
    abilities.push("cgroups");
  if (ATTACHED_LABEL in spec.labels) abilities.push("projects");
  if (hasAgentChecks(spec)) abilities.push("several_checks");
  return {
    role: spec.role,
    acceptedRoles: acceptedRolesOf(spec),
    parts: executor === undefined ? parts : [...parts, { scalars: { ...executor } }],
    constraints: [
      ...placementConstraints(constraintsOf(spec)),
      ...tasks.flatMap(({ resources }) => gpuConstraints(resources)),
    ],
    volumes: persistentVolumesOf(spec).map(
      ({ containerPath, type, size, maxSize, constraints }) => ({
        containerPath,
        type,
        sizeMb: size,
        maxSizeMb: maxSize,
        constraints: placementConstraints(constraints),
      }),
    ),
    abilities,
    ...(spec.rimrock.placement && { placement: spec.rimrock.placement }),
  };
}

function runtimeAbilities(spec: RunSpec): readonly Ability[] {
  if (!isPod(spec)) {
    return taskAbilities(spec, portsOf(spec), { isExecutor: executorSizesOf(spec) !== undefined });
  }
  const own = spec.containers.flatMap((container) => [
    ...containerAbilities(podContainerInfo(spec, container)),
    ...uriAbilities(container.artifacts),
  ]);
  return [...own, ...networkAbilities(sharedContainerInfo(spec, bindAnyPorts(portsOf(spec))))];
}

/** A custom executor runs its task's checks itself. */
function hasAgentChecks(spec: RunSpec): boolean {
  if (!isPod(spec) && executorSizesOf(spec) !== undefined) return false;
  return tasksOf(spec).some((task) => task.healthChecks + task.readinessChecks > 0);
}
