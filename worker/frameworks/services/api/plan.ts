/** Describes the engine's plan for people: what happens to each service, and why. */

import type { Plan, PlannedService } from "../../../protocol/services/answers.ts";
import {
  constraintsOf,
  instancesOf,
  isResident,
  type RunSpec,
} from "../../../protocol/services/run-spec.ts";
import type { LeftData } from "../../../protocol/services/volume-rename.ts";
import { PLAN_DIFFS } from "../../../sdk/definition-changes.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { formatCount, formatNumber, formatSpan } from "../../../std/readable.ts";
import { authorOf, maySee } from "../../core/rights.ts";
import type { ChangeRequest } from "../core/commands.ts";
import { allowedMsOf } from "../core/deploying/allowed-time.ts";
import { dependencyWarnings } from "../core/deploying/awaited.ts";
import type { ChangePlan, ServiceChange } from "../core/deploying/plan.ts";
import { nextNumber } from "../core/deploying/version-numbers.ts";
import { ownedOfStray, volumeNameOf } from "../core/facts/copies.ts";
import { isRequiredTo } from "../core/facts/dependents.ts";
import { possibleAgents } from "../core/facts/home.ts";
import { unroutedWarnings } from "../core/facts/reach.ts";
import { unprotectedServices } from "../core/instances/preemption.ts";
import { rollingBounds } from "../core/rows/bounds.ts";
import { isServing } from "../core/rows/instance-facts.ts";
import {
  type OwnVolumeRow,
  type SharedVolumeRow,
  sharedKeyOf,
  stageOf,
} from "../core/rows/volumes.ts";
import { definitionOf, instancesOfService, ownedOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { pairWarnings } from "../core/volumes/database-writers.ts";
import { isExternal } from "../core/volumes/last-use.ts";
import {
  adoptableVolumesOf,
  instancesWithData,
  isAvailable,
  keptVolumesOf,
  takesVolumesOf,
} from "../core/volumes/own.ts";
import { volumesLeftBy } from "../core/volumes/shared.ts";
import type { Fit } from "../fit/fit.ts";
import type { Way, Wish } from "../fit/rollout.ts";
import { loanNote, stopFirstText } from "../fit/room-advice.ts";
import { differences } from "../model/difference.ts";
import { parentOf } from "../model/ids.ts";
import { conditionsOf, mayExit } from "../model/lifecycle.ts";
import { leastInstancesOf } from "../model/pool.ts";
import { isInProject } from "../model/project.ts";
import { headerWarnings } from "../model/task-checks.ts";
import { specWarnings } from "../model/warnings.ts";
import type { ServicesVisit } from "./asking.ts";
import { dataWarnings } from "./data-warnings.ts";
import { leftDataOf } from "./left-data.ts";
import { countsOf } from "./shapes.ts";
import { mountingAfter, sharingWarnings, writerWarnings } from "./sharing-warnings.ts";
import type { ServiceUrls } from "./urls.ts";
import { serviceWarnings } from "./warnings.ts";

const KEEPS_BACKUP =
  " (a rollback keeps the current rimrock.backup; choose an older version with --to)";

const ACTIONS = {
  CREATE: "create",
  DELETE: "delete",
  SCALE: "scale",
  IN_PLACE: "update",
  RESTART: "restart",
} as const;

/** The services that ask more of the agents. Shrinking is never refused for lack of room. */
export function wishesOf(
  state: State,
  { services }: ChangePlan,
  { isRollBack }: Pick<ChangeRequest, "isRollBack">,
): readonly Wish[] {
  const ids = services.map(({ id }) => id);
  const awaited = new Set(
    services
      .flatMap(({ spec }) => (spec?.rimrock.dependsOn ? [...conditionsOf(spec)] : []))
      .flatMap(([id, it]) => (it.condition === "completed" && it.required !== false ? id : [])),
  );
  const lendersOf = (spec: RunSpec): Wish["lenders"] => {
    const { id, rimrock } = spec;
    const isOneShot = mayExit(spec) && (awaited.has(id) || isRequiredTo(state, id, "completed"));
    if (!rimrock.step && !isOneShot) return undefined;
    return isInProject(spec) ? [...ids, ...state.index.servicesOfGroup.get(parentOf(id))] : ids;
  };
  return services.flatMap(({ before, spec, kind, revision, run }) => {
    const restarts = kind === "RESTART";
    const grows = spec && leastInstancesOf(spec) > (before ? leastInstancesOf(before.spec) : 0);
    const isConstrained =
      spec && before && !isSameJson(constraintsOf(spec), constraintsOf(before.spec));
    if (!spec || run === "NONE" || !(restarts || grows || isConstrained || run === "NEW"))
      return [];
    return { spec, restarts, revision, isRollBack, lenders: lendersOf(spec) };
  });
}

export function shownPlan(
  visit: ServicesVisit,
  plan: ChangePlan,
  { change, isRollBack, destroysShared }: Omit<ChangeRequest, "force">,
  { misfits, warnings, ways, unchecked, secrets }: Fit,
  urls: ServiceUrls,
): Plan {
  const state = visit.state();
  const { specs } = change;
  const ofDependencies = dependencyWarnings(state, visit.caller, change, plan);
  const ofData = dataWarnings(visit, plan, { isRollBack });
  const leftData = leftDataOf(visit, plan);
  const stepOf = new Map(plan.steps.flatMap((step, at) => step.map(({ id }) => [id, at] as const)));
  const mounting = mountingAfter(state, change);
  const left = volumesLeftBy(state, change).filter(
    (it) =>
      maySee(visit.caller, ownedOfStray(state, it)) &&
      (stageOf(it) !== "CURRENT" || mounting(sharedKeyOf(it)).together.length === 0),
  );
  const external = left.filter((it) => isExternal(state, it));
  const ofPairs = pairWarnings(state, change);
  const lastDeleted = plan.services.findLast(({ kind }) => kind === "DELETE");
  const changed = plan.services
    .toSorted((a, b) => (stepOf.get(a.id) ?? 0) - (stepOf.get(b.id) ?? 0))
    .map((it) => {
      const planned = {
        ...plannedService(visit, { ...it, isRollBack, way: ways?.get(it.id) }),
        misfit: misfits.get(it.id),
      };
      const isEdited = it.spec && it.kind !== "SCALE";
      return isEdited ? withWarnings(planned, writerWarnings(visit, it.spec, mounting)) : planned;
    });
  const unprotected = unprotectedServices(state);
  const unchanged = specs
    .filter(({ id }) => !stepOf.has(id))
    .map(
      (spec): PlannedService => ({
        id: spec.id,
        action: "none",
        summary: `No changes to ${spec.id}${isRollBack && spec.rimrock.backup ? KEEPS_BACKUP : ""}`,
        instances: realCounts(state, spec, spec),
        fields: [],
        destroys_data: false,
        warnings: secrets && serviceWarnings(visit, secrets, spec, unprotected),
      }),
    );
  const specsById = new Map(specs.map((spec) => [spec.id, spec]));
  return {
    services: [...changed, ...unchanged]
      .map((it) =>
        it.id === lastDeleted?.id ? withShared(it, { left, external }, destroysShared) : it,
      )
      .map((it) => ({ ...it, role: specsById.get(it.id)?.role }))
      .map((it) => withWarnings(it, [ofPairs.get(it.id) ?? []].flat()))
      .map((it) => withWarnings(it, ofData.get(it.id) ?? []))
      .map((it) => withLeftData(it, leftData.get(it.id) ?? []))
      .map((it) => withWarnings(it, warnings?.get(it.id) ?? []))
      .map((it) => withUrls(it, specsById.get(it.id), urls))
      .map((it) => withWarnings(it, ofDependencies.get(it.id) ?? [])),
    locked_by: plan.lockedBy,
    replaces: plan.replaces,
    unchecked,
  };
}

function withShared(
  service: PlannedService,
  { left, external }: Record<"left" | "external", readonly SharedVolumeRow[]>,
  destroys = false,
): PlannedService {
  if (left.length === 0) return service;
  const sentence = (verb: string, rows: readonly SharedVolumeRow[], noun: string): string =>
    rows.length > 0
      ? ` ${verb} ${formatCount(rows.length, noun)} (${rows.map(({ name }) => name).join(", ")}).`
      : "";
  const destroyed = destroys ? left.filter((it) => !external.includes(it)) : [];
  const effects = destroys
    ? sentence("Destroys", destroyed, "shared volume") +
      sentence("Keeps", external, "external volume")
    : sentence("Keeps", left, "shared volume");
  const summary = `${service.summary.replace(/\.$/, "")}.${effects}`;
  return { ...service, summary, destroys_data: service.destroys_data || destroyed.length > 0 };
}

function withLeftData(service: PlannedService, left_data: readonly LeftData[]): PlannedService {
  const warnings = left_data.map(({ warning }) => warning);
  return left_data.length > 0 ? withWarnings({ ...service, left_data }, warnings) : service;
}

function withUrls(
  service: PlannedService,
  spec: RunSpec | undefined,
  urls: ServiceUrls,
): PlannedService {
  if (spec === undefined || service.action === "scale") return service;
  const { publish } = spec.rimrock;
  return withWarnings({ ...service, urls: urls.of(spec), publish }, urls.planWarnings(spec));
}

function withWarnings(service: PlannedService, added: readonly string[]): PlannedService {
  return added.length > 0
    ? { ...service, warnings: [...(service.warnings ?? []), ...added] }
    : service;
}

type Described = ServiceChange &
  Pick<ChangeRequest, "isRollBack"> & { readonly way: Way | undefined };

function plannedService(visit: ServicesVisit, change: Described): PlannedService {
  const state = visit.state();
  const { id, before, spec, kind, revision, way } = change;
  const instances = instancesOfService(state, id);
  const data = volumeEffects(visit, change);
  const warnings = [...(spec && kind !== "SCALE" ? specWarnings(spec) : []), ...data.warnings];
  const outdated = instances.filter((it) => it.launch && it.revision !== revision);
  const stopped = outdated.length;
  if (spec && kind !== "SCALE")
    warnings.push(...headerWarnings(spec, before?.spec), ...sharingWarnings(visit, spec));
  if (spec) warnings.push(...unroutedWarnings(state, spec, () => possibleAgents(state, spec)));
  const fields = before && spec ? differences(before.spec, spec, PLAN_DIFFS) : [];
  const exited = instances.filter(({ exit }) => exit).length;
  // The instances may never have left the version that a rollback returns to.
  const isInPlace = change.isRollBack && stopped + exited === 0;
  const shown = isInPlace ? fields.map((it) => ({ ...it, restarts: false })) : fields;
  // An update may stop at once an instance that has never worked (`failedAttempts`).
  const working = outdated.filter((it) => it.launch?.isProved || isServing(it)).length;
  const facts = { outdated: stopped, working, exited, isEdited: fields.length > 0 };
  const stops = stopped > 0 ? ` (stops ${counted(stopped)})` : "";
  const title = spec ? titleOf(change, spec, facts) : `Delete ${id}${stops}`;
  const isRolling = spec && kind === "RESTART" && stopped > 0;
  const notes = [...(isRolling ? rolloutNotes(state, spec, change) : []), ...data.notes];
  if (way?.type === "BORROWS") notes.unshift(loanNote({ isMigration: !isRolling }));
  if (way?.type === "STOPS_FIRST")
    warnings.push(stopFirstText({ stops: way.count, kept: way.kept }));
  return {
    id,
    action: ACTIONS[kind],
    version_number: spec && nextNumber(state, { before }),
    summary: notes.length > 0 ? `${[title, ...notes].join(". ")}.` : title,
    instances: realCounts(state, before?.spec, spec),
    // Access lists can let an owner replace a definition that it may not read.
    fields: before && maySee(visit.caller, ownedOf(before)) ? shown : [],
    destroys_data: data.destroys,
    ...(warnings.length > 0 && { warnings }),
  };
}

/** `notes` are sentences of the summary, without their periods. */
function volumeEffects(
  visit: ServicesVisit,
  { id, before, spec, keepsVolumes }: ServiceChange,
): { notes: readonly string[]; destroys: boolean; warnings: readonly string[] } {
  const none = { notes: [], destroys: false, warnings: [] };
  const state = visit.state();
  const holders = instancesWithData(state, id);
  const [first] = holders;
  const [author, owner] = [authorOf(visit.caller), before ? before.owner : visit.caller.value];
  const orphaned = spec ? adoptableVolumesOf(state, spec) : [];
  const blanks = Math.max(0, countOf(spec) - holders.length);
  const copies = (spec ? keptVolumesOf(state, { spec, author, owner }) : [])
    .concat(orphaned.filter((it) => isAvailable(state, it)))
    .slice(0, blanks);
  const isMissed = (it: OwnVolumeRow): boolean =>
    !isAvailable(state, it) && maySee(visit.caller, ownedOfStray(state, it));
  const missed = copies.length < blanks && orphaned.find(isMissed);
  if ((copies.length > 0 || missed) && (before || !first)) {
    const { length } = copies.flatMap(({ volumes = [] }) => volumes);
    const notes = length > 0 ? [`Reattaches ${formatCount(length, "persistent volume")}`] : [];
    return { ...none, notes, warnings: missed ? [missedVolumeText(missed)] : [] };
  }
  if (first === undefined || (before && spec)) return none;
  const { length } = holders.flatMap(({ reservation }) => reservation?.volumeIds ?? []);
  const volumes = formatCount(length, "persistent volume");
  if (spec === undefined && keepsVolumes)
    return { ...none, notes: [`Keeps ${volumes}, for reuse if the service is deployed again`] };
  if (spec === undefined) {
    const loss = before?.spec.rimrock.backup
      ? `Deleting ${id} permanently destroys all data that its last backup lacks`
      : `Deleting ${id} permanently destroys its data, and it has no backup`;
    const warnings = [`${loss}. To keep the data, use --keep-volumes.`];
    return { notes: [`Destroys ${volumes}`], destroys: true, warnings };
  }
  if (takesVolumesOf(spec, definitionOf(state, first).spec))
    return { ...none, notes: [`Reattaches ${volumes}`] };
  const warning =
    `Cannot reattach ${volumes} from the earlier service ${id}, because the new definition has different volumes, 'role' or 'set'. ` +
    `The data is kept. See: rimrock volume list --service ${id}`;
  return { ...none, warnings: [warning] };
}

function missedVolumeText(copy: OwnVolumeRow): string {
  return (
    `A new instance of ${copy.serviceId} may start empty, because the orphaned volume ${volumeNameOf(copy)} on ${copy.hostname} may not be available. ` +
    `The volume is kept. To use it later, stop the service and run: rimrock volume attach ${volumeNameOf(copy)}`
  );
}

function titleOf(
  { id, kind, before, isRollBack, run, way }: Described,
  spec: RunSpec,
  {
    outdated,
    working,
    exited,
    isEdited,
  }: Record<"outdated" | "working" | "exited", number> & { isEdited: boolean },
): string {
  const [from, to] = [countOf(before?.spec), countOf(spec)];
  const { set, everyAgent, pool } = spec.rimrock;
  const fixed = everyAgent && to > 0 ? "one instance per agent" : counted(to);
  const size = pool && to > 0 ? `autoscaled from ${pool.min} to ${counted(pool.max)}` : fixed;
  if (run === "NEW" && to > 0) return `Run the step ${id} once`;
  if (run === "NONE") return `Roll back the step ${id} without running it`;
  if (kind === "CREATE") return `Create ${id} (${size})`;
  if (exited > 0 && from === to && (kind !== "RESTART" || outdated === 0))
    return `${isEdited ? "Update and start" : "Start"} ${id} (${counted(exited)} had exited)`;
  if (kind === "RESTART") {
    const verb = isRollBack ? "Roll back" : isEdited ? "Update" : "Restart";
    if (outdated === 0) return `${verb} ${id} (${size}, no restarts needed)`;
    const count = everyAgent || pool ? outdated : to;
    const left = way?.type === "STOPS_FIRST" ? way.kept : outdated;
    const kept = Math.min(rollingBounds(spec, { count, isRollBack }).minHealthy, left, working);
    const pace = kept > 0 ? `keeping at least ${kept} running` : "with possible downtime";
    return `${verb} ${id} (replaces ${counted(outdated)}, ${set ? "one at a time" : pace})`;
  }
  const effect = to < from && isResident(spec) ? "keeps all volumes" : "no restarts";
  if (pool && to === 0 && from > 0) return `Stop ${id} (also its busy instances)`;
  if (pool && to > 0 && (from === 0 || !before?.spec.rimrock.pool))
    return `${from === 0 ? "Start" : "Update"} ${id} (${size})`;
  if (!pool && before?.spec.rimrock.pool && from > 0)
    return `Stop autoscaling ${id}, and scale it to ${size}`;
  if (!everyAgent && before?.spec.rimrock.everyAgent && from > 0)
    return `Scale ${id} from one instance per agent to ${size}`;
  if (from !== to && everyAgent) return `${to > 0 ? "Start" : "Stop"} ${id} on every agent`;
  if (from !== to) return `Scale ${id} from ${formatNumber(from)} to ${size} (${effect})`;
  return kind === "SCALE" && to > 0
    ? `Resume the unfinished deployment of ${id}`
    : `Update ${id} in place (no restarts)`;
}

function rolloutNotes(state: State, spec: RunSpec, { isRollBack }: Described): readonly string[] {
  const { canaries, rollBack, deadlineSeconds } = spec.rimrock;
  const pause = `Pauses after ${formatCount(canaries, "canary", "canaries")} until promoted`;
  const deadline = `Rolls back if not healthy within ${formatSpan(allowedMsOf(state, spec))}`;
  return [
    ...(!isRollBack && canaries > 0 ? [pause] : []),
    ...(rollBack && deadlineSeconds > 0 ? [deadline] : []),
  ];
}

/** A service that sets its own count keeps it, within its new bounds. */
function realCounts(
  state: State,
  old: RunSpec | undefined,
  spec: RunSpec | undefined,
): PlannedService["instances"] {
  const before = old ? countsOf(state, old.id).wanted : 0;
  const { pool, everyAgent } = spec?.rimrock ?? {};
  if (countOf(spec) === 0 || !(pool || everyAgent)) return { before, after: countOf(spec) };
  return { before, after: Math.max(pool?.min ?? 1, Math.min(pool?.max ?? before, before)) };
}

function countOf(spec: RunSpec | undefined): number {
  return spec === undefined ? 0 : instancesOf(spec);
}

function counted(instances: number): string {
  return formatCount(instances, "instance");
}
