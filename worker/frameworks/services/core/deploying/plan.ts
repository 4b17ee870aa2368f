/** What a change would do, and whether its caller may make it. Nothing here writes. */

import { mayUseRole } from "../../../../api/authorizer.ts";
import { type Identity, isTenant } from "../../../../api/identity.ts";
import {
  instancesOf,
  isPod,
  isResident,
  type RunSpec,
  sharedVolumesOf,
  tasksOf,
  withInstances,
} from "../../../../protocol/services/run-spec.ts";
import { forbidden, isNestedVolumeRefusal } from "../../../../protocol/tasks/isolation.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import { mayChange, mayWrite, saveRefusal } from "../../../core/rights.ts";
import { isolationRefusal, nextAuthor } from "../../../core/tenants.ts";
import { dependencyLevels } from "../../model/dependencies.ts";
import { changeKind } from "../../model/difference.ts";
import { confinablesOf } from "../../model/launch.ts";
import { changedTree, type TreeChange } from "../../model/tree.ts";
import { demandGrantOf, demandRefusal } from "../autoscaling/pool-rights.ts";
import { backupRefusal } from "../backups/requests.ts";
import type { ChangeRequest } from "../commands.ts";
import type { CommandError } from "../errors.ts";
import { exitsOf } from "../instances/exits.ts";
import type { Action, ActionType, Definition, Version } from "../rows.ts";
import {
  definitionAt,
  instancesOfService,
  lockOf,
  ownedOf,
  servicesBelow,
  treeOf,
} from "../selectors.ts";
import type { State } from "../state.ts";
import { databaseRefusal } from "../volumes/database-writers.ts";
import { instancesWithData } from "../volumes/own.ts";
import {
  secondWriterRefusal,
  sharingRefusal,
  tenantVolumeRefusal,
} from "../volumes/sharing-rules.ts";
import { volumeRefusal } from "../volumes/volume-commands.ts";
import { overShares } from "./admission.ts";
import { replacedDeployments } from "./failing.ts";
import { foreignProjectRefusal } from "./foreign-project.ts";
import { takeoverRefusal } from "./host-claims.ts";
import { withSteps } from "./step-plan.ts";

/** A deployment is one row, and a row holds 2 MB. Ids are ASCII. */
const STEPS_BYTES_MAX = 1_700_000;

export interface ServiceChange {
  readonly id: string;
  readonly before: Definition | undefined;
  /** Undefined for a deletion. */
  readonly spec: RunSpec | undefined;
  readonly kind: "CREATE" | "DELETE" | "SCALE" | "IN_PLACE" | "RESTART";
  /** The revision that it keeps or returns to. Undefined for a new one. */
  readonly revision?: Version;
  /** For a step. By default, the run that it last asked for still counts. */
  readonly run?: "NEW" | "NONE";
  /** For a deletion. */
  readonly keepsVolumes?: boolean;
}

export interface ChangePlan {
  readonly steps: readonly (readonly Action[])[];
  /** Only the services and groups that the change touches. */
  readonly services: readonly ServiceChange[];
  readonly groups: TreeChange["groups"];
  readonly removedGroups: readonly string[];
  /** The deployments that stand in its way. */
  readonly lockedBy: readonly string[];
  /** The failing deployments that it takes the place of. They are not in `lockedBy`. */
  readonly replaces?: readonly string[];
}

/** A lock is not an error here: see `lockedBy`. */
export function planChange(
  state: State,
  caller: Identity,
  asked: ChangeRequest,
): Result<ChangePlan, CommandError> {
  const request = withSteps(state, caller, asked);
  const { change } = request;
  const plan = planOfRequest(state, caller, request);
  const denial = changeRefusal(state, caller, { ...change, groups: plan.groups });
  if (denial !== undefined) return err(denial);
  for (const spec of change.specs) {
    const refusal = demandRefusal(state, caller, { spec, specs: change.specs });
    if (refusal !== undefined) return err(refusal);
  }
  const takeover = takeoverRefusal(state, change);
  if (takeover !== undefined) return err({ code: "FORBIDDEN", reason: takeover });
  const conflict = databaseRefusal(state, change) ?? secondWriterRefusal(state, change);
  if (conflict !== undefined) return err({ code: "VOLUME_CONFLICT", reason: conflict });
  const id = unshrinkable(state, request);
  if (id !== undefined) return err({ code: "CANNOT_SHRINK", id });
  const full = overShares(state, caller.value, plan);
  if (full !== undefined) return err({ code: "OVER_SHARE", reason: full });
  const bytes = JSON.stringify([plan.steps, plan.removedGroups, plan.groups.map((it) => it.id)]);
  return bytes.length > STEPS_BYTES_MAX ? err({ code: "TOO_LARGE" }) : ok(plan);
}

function planOfRequest(state: State, caller: Identity, request: ChangeRequest): ChangePlan {
  const { change } = request;
  const restart = new Set(request.restart);
  const withRun = (it: ServiceChange): ServiceChange => {
    if (!it.spec?.rimrock.step) return it;
    return { ...it, run: request.isRollBack ? "NONE" : restart.has(it.id) ? "NEW" : undefined };
  };
  const keeps = (id: string) =>
    request.keepsVolumes ||
    (!request.destroysShared && state.services.get(id)?.spec.rimrock.keepVolumes);
  const planWithout = (replaced: readonly string[]): ChangePlan => {
    const changed = change.specs.flatMap(
      (spec) =>
        serviceChange(state, spec, restart, replaced) ??
        newGrant(state, caller, spec, change) ??
        [],
    );
    return planOf(state, change, changed.map(withRun), keeps);
  };
  const first = planWithout([]);
  if (!request.replacesFailing || first.lockedBy.length === 0) return first;
  const corrected = first.services.flatMap(({ id, kind, spec }) =>
    kind === "RESTART" || spec === undefined || instancesOf(spec) === 0 ? id : [],
  );
  const replaces = replacedDeployments(state, caller, change, corrected);
  if (replaces.length === 0) return first;
  const plan = planWithout(replaces);
  return { ...plan, replaces, lockedBy: plan.lockedBy.filter((id) => !replaces.includes(id)) };
}

/** Stops the named instances, and lowers their services' counts by as many. */
export function scaleDownRequest(
  state: State,
  instanceIds: readonly string[],
  force: boolean,
): ChangeRequest {
  const specs = new Map<string, RunSpec>();
  for (const id of new Set(instanceIds)) {
    const instance = state.instances.get(id);
    if (instance?.goal !== "RUNNING") continue;
    const spec = specs.get(instance.serviceId) ?? state.services.get(instance.serviceId)?.spec;
    if (spec) specs.set(spec.id, withInstances(spec, Math.max(0, instancesOf(spec) - 1)));
  }
  const change = { specs: [...specs.values()], groups: [], removedSpecs: [], removedGroups: [] };
  return { change, force, kill: instanceIds };
}

export function planOf(
  state: State,
  change: TreeChange,
  changed: readonly ServiceChange[],
  keeps: (removedId: string) => boolean | undefined,
): ChangePlan {
  const tree = treeOf(state);
  const deleted = change.removedSpecs.flatMap((id): ServiceChange[] => {
    const before = state.services.get(id);
    const hasData = before && (isResident(before.spec) || instancesWithData(state, id).length > 0);
    const keepsVolumes = (hasData && keeps(id)) || undefined;
    return before ? [{ id, before, spec: undefined, kind: "DELETE", keepsVolumes }] : [];
  });
  const moves = new Map(
    changed.map((it) => [it.id, actionOf(it, it.kind === "RESTART" ? "RESTART" : "SCALE")]),
  );
  const [ids, after] = [[...moves.keys()], changedTree(tree, change)];
  // A service may need its dependencies until it has stopped.
  const isStopping = changed.every(({ before, spec }) => before && spec && instancesOf(spec) === 0);
  const levels = isStopping
    ? dependencyLevels(ids, after, { sharesLevels: false }).reverse()
    : dependencyLevels(ids, after);
  const steps = [
    deleted.map((it) => actionOf(it, "STOP")),
    changed.filter(({ kind }) => kind === "CREATE").map((it) => actionOf(it, "START")),
    ...levels.map((ids) => ids.flatMap((id) => moves.get(id) ?? [])),
  ];
  const services = [...deleted, ...changed];
  return {
    steps: steps.filter(({ length }) => length > 0),
    services,
    groups: change.groups.filter((group) => !isSameJson(group, tree.group(group.id))),
    removedGroups: change.removedGroups,
    lockedBy: [...new Set(services.flatMap(({ id }) => lockOf(state, id)?.id ?? []))],
  };
}

/** Whether an instance that should run has another revision. */
export function hasOutdated(state: State, { id, revision }: Definition): boolean {
  return instancesOfService(state, id).some(
    (instance) => instance.goal === "RUNNING" && instance.revision !== revision,
  );
}

function actionOf(change: ServiceChange, type: ActionType): Action {
  const { id, before, spec = before?.spec, keepsVolumes } = change;
  return {
    type,
    id,
    isPod: spec !== undefined && isPod(spec),
    ...(keepsVolumes && { keepsVolumes }),
  };
}

function serviceChange(
  state: State,
  spec: RunSpec,
  restart: ReadonlySet<string>,
  replaced: readonly string[],
): ServiceChange | undefined {
  const { id } = spec;
  const before = state.services.get(id);
  const sides = { id, before, spec };
  if (before === undefined) return { ...sides, kind: "CREATE" };
  const replacing = instancesOf(spec) === 0 ? "SCALE" : "RESTART";
  if (restart.has(id)) return { ...sides, kind: replacing };
  const kind = changeKind(before.spec, spec);
  if (kind === "RESTART") return { ...sides, kind: replacing, revision: liveRevision(state, spec) };
  const kept = { ...sides, revision: before.revision };
  const lock = lockOf(state, id);
  const isLocked = lock !== undefined;
  // A change that is forced on an update carries that update on.
  if (kind !== "NONE") {
    return { ...kept, kind: isLocked && hasOutdated(state, before) ? replacing : kind };
  }
  if (isLocked && !replaced.includes(lock.id)) return undefined;
  // The same definition again takes up what a failed or cancelled deployment left undone.
  if (hasOutdated(state, before)) return { ...kept, kind: replacing };
  const target = state.targets.get(id);
  const isUndone = target?.backoff?.isCrashLoop || target?.provedVersion !== before.version;
  return isUndone || exitsOf(state, before).length > 0 ? { ...kept, kind: "SCALE" } : undefined;
}

/** Deploying an unchanged pool authorizes its demand command for a source that has changed. */
function newGrant(
  state: State,
  caller: Identity,
  spec: RunSpec,
  { specs }: TreeChange,
): ServiceChange | undefined {
  const before = state.services.get(spec.id);
  if (isSameJson(before?.demandGrant, demandGrantOf(state, caller, { spec, specs })))
    return undefined;
  return { id: spec.id, before, spec, kind: "IN_PLACE", revision: before?.revision };
}

/** The revision of instances that already run what `spec` asks for. */
function liveRevision(state: State, spec: RunSpec): Version | undefined {
  const live = instancesOfService(state, spec.id).filter(({ goal }) => goal === "RUNNING");
  return [...new Set(live.map(({ version }) => version))]
    .map((version) => definitionAt(state, spec.id, version))
    .find((old) => changeKind(old.spec, spec) !== "RESTART")?.revision;
}

function changeRefusal(
  state: State,
  caller: Identity,
  change: TreeChange,
): CommandError | undefined {
  const deny = (reason: string): CommandError => ({ code: "FORBIDDEN", reason });
  if (!mayWrite(caller)) return deny("Not authorized to change services.");
  const ids = [...change.specs.map(({ id }) => id), ...change.removedSpecs];
  const touched = [
    ...ids.flatMap((id) => state.services.get(id) ?? []),
    // A group's dependencies and role bind everything below it.
    ...change.groups.flatMap(({ id }) => servicesBelow(state, id)),
  ];
  if (!touched.every((service) => mayChange(caller, ownedOf(service)))) {
    return deny("Not authorized to change a service that belongs to another user or team.");
  }
  for (const spec of change.specs) {
    const ofVolumes =
      volumeRefusal(state, caller, spec) ??
      sharingRefusal(state, caller, spec) ??
      backupRefusal(state, caller, spec);
    if (ofVolumes !== undefined) return deny(ofVolumes);
    const owner = state.services.get(spec.id)?.owner ?? caller.value;
    const foreign =
      foreignProjectRefusal(state, caller, { spec, owner }) ??
      tenantVolumeRefusal(state, { spec, owner });
    if (foreign !== undefined) return deny(foreign);
    if (!mayUseRole(caller, spec.role)) return { code: "ROLE_DENIED", role: spec.role };
    const refusal = saveRefusal(caller, {
      role: spec.role,
      users: tasksOf(spec).map(({ user }) => user),
      secrets: Object.values(spec.secrets).flatMap(({ source }) => source.split(":", 1)),
      hasPersistentVolumes: isResident(spec) || sharedVolumesOf(spec).length > 0,
    });
    if (refusal !== undefined) return deny(refusal);
    const forbidden = strictProblem(caller, spec, state.services.get(spec.id));
    if (forbidden === undefined) continue;
    const code = isNestedVolumeRefusal(forbidden) ? "NESTED_VOLUME" : "FORBIDDEN";
    return { code, reason: `${spec.id}: ${forbidden}` };
  }
  return undefined;
}

/** A service from before the cluster was strict can still be scaled down and stopped. */
function strictProblem(
  caller: Identity,
  spec: RunSpec,
  before: Definition | undefined,
): string | undefined {
  const isShrunk =
    before !== undefined &&
    instancesOf(spec) < instancesOf(before.spec) &&
    isSameJson(spec.rimrock.publish, before.spec.rimrock.publish) &&
    isSameJson(confinablesOf(spec), confinablesOf(before.spec));
  if (isShrunk) return undefined;
  const author = nextAuthor(caller, before?.author);
  // On the host's network, a tenant can listen on the other ports anyway.
  const low = spec.rimrock.publish?.find(({ port }) => port < 1_024);
  if (low && author.strict && isTenant(author))
    return `${forbidden(`publishing port ${low.port}; publish a port above 1023, or use rimrock.hosts`)}.`;
  return isolationRefusal(author, () => confinablesOf(spec), { isInGroup: isPod(spec) });
}

function unshrinkable(state: State, { change, kill = [] }: ChangeRequest): string | undefined {
  const specs = new Map(change.specs.map((spec) => [spec.id, spec]));
  return kill
    .flatMap((id) => state.instances.get(id) ?? [])
    .find(({ serviceId, member = Infinity }) => {
      const spec = specs.get(serviceId);
      const { everyAgent, pool } = spec?.rimrock ?? {};
      return spec !== undefined && (everyAgent || pool !== undefined || member < instancesOf(spec));
    })?.serviceId;
}
