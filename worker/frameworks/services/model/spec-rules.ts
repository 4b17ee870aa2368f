/** All rules for one definition, including those that compare it with the stored one. */

import {
  acceptedRolesOf,
  constraintsOf,
  instancesOf,
  isPod,
  isResident,
  persistentVolumesOf,
  portsOf,
  type RunSpec,
  scalarsOf,
  schedulingOf,
} from "../../../protocol/services/run-spec.ts";
import { constraintText } from "../../../sdk/placement/needs.ts";
import { spreadingConstraint } from "../../../sdk/placement/packing.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { placementConstraints } from "../../task/constraints.ts";
import type { Problems } from "../../task/refusal.ts";
import { decimal } from "../../task/schema.ts";
import { appProblems, marathonAppProblems } from "./app-rules.ts";
import { backupProblems } from "./backup.ts";
import { confidentialProblems } from "./confidential.ts";
import { enforcedRole, isSingleInstance } from "./defaults.ts";
import { hostProblems } from "./hosts.ts";
import { lifecycleProblems } from "./lifecycle.ts";
import { podProblems } from "./pod-rules.ts";
import { hasCustomExecutor, mostInstancesOf, poolProblems } from "./pool.ts";
import { privateNetworkProblems } from "./private-network.ts";
import { projectProblems } from "./project.ts";
import { INSTANCES_MAX } from "./shared-schema.ts";
import { stepProblems } from "./steps.ts";
import type { Reading, Tree } from "./tree.ts";

/** Each member gets the list of all in one variable. */
const MEMBERS_MAX = 256;

export function* specProblems(spec: RunSpec, reading: Reading): Problems {
  const { dialect, tree } = reading;
  const stored = tree.spec(spec.id);
  if (stored !== undefined && isPod(stored) !== isPod(spec)) {
    yield ["", "Applications and Pods may not share the same id"];
    return;
  }
  yield* confidentialProblems(spec);
  yield* isPod(spec) ? podProblems(spec) : appProblems(spec);
  // Marathon's clients can still change an app that our own API has taken beyond its rules.
  if (dialect === "MARATHON" && marathonProblems(stored).length === 0)
    yield* marathonProblems(spec);
  yield* roleProblems(spec, tree);
  yield* poolProblems(spec);
  yield* stepProblems(spec);
  yield* lifecycleProblems(spec);
  yield* backupProblems(spec);
  yield* projectProblems(spec, stored);
  yield* countProblems(spec);
  yield* policyProblems(spec);
  yield* privateNetworkProblems(spec);
  yield* hostProblems(spec, reading);
  if (spec.rimrock.placement === "pack") yield* packingProblems(spec);
  if (stored !== undefined) yield* updateProblems(stored, spec, reading);
}

function marathonProblems(spec: RunSpec | undefined) {
  return spec === undefined || isPod(spec) ? [] : [...marathonAppProblems(spec)];
}

/** The names of the external volumes that only one task may use. */
export function exclusiveVolumesOf(spec: RunSpec): string[] {
  const volumes = isPod(spec) ? [] : (spec.container?.volumes ?? []);
  return volumes.flatMap(({ external }) => (external?.shared === false ? external.name : []));
}

function* roleProblems(spec: RunSpec, tree: Tree): Problems {
  const { id, role } = spec;
  const kind = isPod(spec) ? "pod" : "app";
  const enforced = enforcedRole(id, tree) ?? role;
  if (role !== enforced && role !== tree.spec(id)?.role)
    yield ["/role", `got ${role}, expected one of: [${enforced}]`];
  if (role === "*" && isResident(spec)) yield ["/role", `Resident ${kind}s cannot have the role *`];
  else if (role === "*" && spec.rimrock.set)
    yield [
      "/role",
      "A service with numbered members ('set') cannot use the default role '*'; set 'role'",
    ];
  const accepted = acceptedRolesOf(spec) ?? [];
  if (accepted.some((each) => each !== "*" && each !== role)) {
    const allowed = [...new Set(["*", role])].join(" and ");
    yield [
      "/acceptedResourceRoles",
      `acceptedResourceRoles can only contain ${allowed}; to use another role's resources, set 'role' to it`,
    ];
  } else if (isResident(spec) && accepted.some((each) => each !== "*")) {
    yield [
      "/acceptedResourceRoles",
      `A resident ${kind} must have \`acceptedResourceRoles = ["*"]\`.`,
    ];
  }
}

function* countProblems(spec: RunSpec): Problems {
  const { everyAgent, set } = spec.rimrock;
  const count = instancesOf(spec);
  const path = isPod(spec) ? "/scaling/instances" : "/instances";
  const most = set === undefined ? INSTANCES_MAX : MEMBERS_MAX;
  if (!Number.isInteger(count) || count < 0 || count > most)
    yield [path, `got ${count}, expected between 0 and ${most}`];
  if (everyAgent && count > 1)
    yield [path, "must be 1 for a service on every agent, or 0 to suspend it"];
  if (everyAgent && set) yield ["/rimrock", "must not have both everyAgent and set"];
  if (mostInstancesOf(spec) <= 1 && !everyAgent) return;
  if (isSingleInstance(spec.labels)) yield ["", "Single instance app may only have one instance"];
  if (exclusiveVolumesOf(spec).length > 0) {
    yield [
      "",
      `Number of instances is limited to 1 when declaring DVDI volumes in app [${spec.id}]`,
    ];
  }
}

function* policyProblems(spec: RunSpec): Problems {
  const { upgrade, unreachableStrategy } = schedulingOf(spec);
  const { set } = spec.rimrock;
  if (hasCustomExecutor(spec) && (spec.rimrock.offline ?? "never") !== "never")
    yield [
      "/rimrock/offline",
      "must be 'never' with a custom executor, whose tasks an agent cannot restart",
    ];
  const isSingle = isSingleInstance(spec.labels);
  const isExclusive = isSingle || isResident(spec) || exclusiveVolumesOf(spec).length > 0;
  const mustBeZero = { minimumHealthCapacity: isSingle, maximumOverCapacity: isExclusive || set };
  for (const name of ["minimumHealthCapacity", "maximumOverCapacity"] as const) {
    if (!mustBeZero[name] || upgrade[name] === 0) continue;
    yield [
      `${isPod(spec) ? "/upgrade" : "/upgradeStrategy"}/${name}`,
      `got ${decimal(upgrade[name])}, expected 0.0`,
    ];
  }
  if (unreachableStrategy !== "disabled" && isResident(spec)) {
    yield [
      "",
      `unreachableStrategy must be disabled for ${isPod(spec) ? "pods with persistent volumes" : "resident tasks"}`,
    ];
  } else if (unreachableStrategy !== "disabled" && set) {
    yield [
      "",
      "unreachableStrategy must be disabled for a service with numbered members ('rimrock.set'); use rimrock.set.replaceAfterSeconds instead",
    ];
  }
}

function* packingProblems(spec: RunSpec): Problems {
  const path = "/rimrock/placement";
  if (spec.rimrock.everyAgent) yield [path, "cannot be 'pack' for a service on every agent"];
  const spreading = spreadingConstraint(placementConstraints(constraintsOf(spec)));
  if (spreading === undefined) return;
  yield [
    path,
    `cannot be 'pack' with the constraint ${constraintText(spreading)}, which spreads instances. Remove one of them, or limit packing with MAX_PER`,
  ];
}

const NEW_SERVICE = "If you need to make this change, please create a new service.";

function* updateProblems(
  before: RunSpec,
  after: RunSpec,
  { dialect, isRollBack, volumeWithData }: Reading,
): Problems {
  const changes = (part: (spec: RunSpec) => unknown) => !isSameJson(part(before), part(after));
  if (changes(({ rimrock }) => rimrock.set === undefined)) {
    yield [
      "/rimrock/set",
      `The field 'set' cannot be added to or removed from an existing service. ${NEW_SERVICE}`,
    ];
  }
  if (!isResident(before) && !isResident(after)) return;
  // Marathon refuses to resize. A mount disk is taken whole, so its volume has a fixed size.
  const resizes = dialect !== "MARATHON";
  const has = (spec: RunSpec, path: string) =>
    persistentVolumesOf(spec).some((it) => it.containerPath === path);
  const mayGo = (path: string) => isRollBack || (volumeWithData && !volumeWithData(after.id, path));
  const isFixed = (path: string) =>
    !resizes || (has(before, path) && (has(after, path) || !mayGo(path)));
  const layoutOf = (spec: RunSpec) =>
    persistentVolumesOf(spec)
      .filter((it) => isFixed(it.containerPath))
      .map((each) => [
        each.containerPath,
        resizes && each.type !== "mount" ? { ...each, size: undefined } : each,
      ]);
  if (changes((spec) => Object.fromEntries(layoutOf(spec)))) {
    yield [
      "",
      isPod(after)
        ? "persistent volumes cannot be updated"
        : "Persistent volumes can not be changed!",
    ];
    if (resizes)
      yield [
        "",
        "Persistent volumes can be added and resized, but not removed or renamed. Volumes of type 'mount' (a whole dedicated disk) cannot be resized",
      ];
    for (const { containerPath: path } of resizes ? persistentVolumesOf(before) : []) {
      const volume = !has(after, path) && volumeWithData?.(after.id, path);
      if (volume)
        yield [
          "",
          `To remove '${path}', first make it a shared volume: rimrock volume rename ${volume} NAME`,
        ];
    }
    return;
  }
  if (changes(isResident)) return;
  const fixed = (what: string, forApps: string = what) =>
    isPod(after)
      ? `${what} cannot be updated if a pod has persistent volumes`
      : `Services with persistent volumes configured may not change ${forApps}. ${NEW_SERVICE}`;
  for (const name of Object.keys({ ...scalarsOf(before), ...scalarsOf(after) })) {
    if (!resizes && changes((spec) => scalarsOf(spec)[name] ?? 0))
      yield [isPod(after) ? "" : `/${name}`, fixed(name, "resource requirements")];
  }
  if (changes((spec) => portsOf(spec).flatMap(({ hostPort }) => hostPort ?? [])))
    yield ["", fixed("host ports")];
  if (before.role !== after.role) yield ["/role", fixed("role", "their role")];
}
