/** Stores the definitions of an accepted change under one new version, and drops old versions. */

import { instancesOf, isPod, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { defined } from "../../../../std/assert.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import type { Author } from "../../../core/contract.ts";
import { nextAuthor } from "../../../core/tenants.ts";
import { changeKind } from "../../model/difference.ts";
import { ancestorsOf, parentOf, ROOT } from "../../model/ids.ts";
import { mountsOf } from "../../model/mounts.ts";
import { isInProject } from "../../model/project.ts";
import { hasSameCheckHosts } from "../../model/task-checks.ts";
import { demandGrantOf } from "../autoscaling/pool-rights.ts";
import { canRename, needsRename } from "../facts/renames.ts";
import type { Definition, Version } from "../rows.ts";
import { EMPTY_ROOT, groupOf, lockOf, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, notify, type Turn, wakeGroup } from "../turn.ts";
import { forgetExternal, rememberUse } from "../volumes/last-use.ts";
import { dropUnlisted } from "./history.ts";
import {
  dropDefinition,
  noteOldGroup,
  noteOldService,
  trimOldVersions,
  versionsInUse,
} from "./old-versions.ts";
import type { ChangePlan, ServiceChange } from "./plan.ts";
import { nextNumber } from "./version-numbers.ts";
import { ALL_VERSIONS, dropVersions, storedVersions, VERSIONS_KEPT } from "./versions.ts";

/** For this long, a group can return to a version that has a deleted member. */
export const DELETED_KEPT_MS = 30 * 86_400_000;

export interface Saving {
  readonly author: Author;
  /** By id, the definitions that a roll-back brings back. They keep their owners and authors. */
  readonly restored?: ReadonlyMap<string, Definition> | undefined;
}

export function savePlan(turn: Turn, plan: ChangePlan, saving: Saving): Version {
  const { state } = turn;
  const lastMs = Date.parse((state.groups.get(ROOT) ?? EMPTY_ROOT).version);
  const version = new Date(Math.max(turn.nowMs, lastMs + 1)).toISOString();
  purgeDeleted(turn, 10 + plan.services.length + plan.removedGroups.length);
  const owners = plan.services.flatMap(({ before }) => (before ? [before.owner] : []));
  const groupIds = [...plan.removedGroups, ...plan.groups.map(({ id }) => id)];
  const oldGroups = groupIds.flatMap((id) => state.groups.get(id) ?? []);
  for (const owner of new Set([...owners, ...oldGroups.map((group) => group.owner)]))
    trimOldVersions(state, owner);
  for (const group of oldGroups) noteOldGroup(state, group, version);
  const specs = plan.services.flatMap(({ spec }) => spec ?? []);
  for (const change of plan.services) {
    const { id, spec, before } = change;
    if (before) noteOldService(state, before, version);
    for (const it of [before?.spec, spec]) rememberUse(turn, it);
    const after = spec && nextDefinition(state, change, spec, version, { ...saving, specs });
    state.cold.definitions.put(`${id} ${version}`, after ?? "DELETED");
    if (after === undefined) {
      state.services.delete(id);
      state.cold.deletions.put(`${version} ${id}`, "SERVICE");
    } else {
      state.services.put({ ...after, seq: state.services.get(id)?.seq ?? state.tables.newSeq() });
    }
    dropOldVersions(state, id);
    if (before && isInProject(before.spec)) wakeGroup(turn, parentOf(id));
  }
  for (const spec of specs) forgetExternal(turn, spec);
  saveGroups(state, plan, version, saving.author);
  return version;
}

export function reportSaved(turn: Turn, plan: ChangePlan, { value }: Author): void {
  const by = value === undefined ? "" : ` by ${value}`;
  for (const { id, before } of plan.services) {
    const after = turn.state.services.get(id);
    const shown = defined(after ?? before, "a changed service has a definition");
    notify(turn, [ownedOf(shown)], { type: "DEFINITION_CHANGED", id, before, after });
    if (after === undefined) announce(turn, shown, "service.deleted", `Deleted${by}.`);
    else
      announce(
        turn,
        after,
        "service.saved",
        `Version ${after.number} (${after.version}) was saved${by}.`,
      );
  }
}

function nextDefinition(
  state: State,
  change: ServiceChange,
  spec: RunSpec,
  version: Version,
  saving: Saving & { readonly specs: readonly RunSpec[] },
): Definition {
  const { id, before, revision = version } = change;
  const restored = saving.restored?.get(id);
  const { createdAt, owner } = before ??
    restored ?? { createdAt: version, owner: saving.author.value };
  const isSameConfig =
    before?.revision === revision && changeKind(before.spec, spec) !== "IN_PLACE";
  const isSameCount = isSameConfig && instancesOf(before.spec) === instancesOf(spec);
  // Scaling or rolling back must not change the requests that a proven version has passed.
  const isSameRequest = before?.revision === revision && hasSameCheckHosts(before.spec, spec);
  const proven = restored ?? (isSameRequest ? before : undefined);
  // Restarting a service on the same mounts accepts that they have started empty.
  const isAccepted =
    before?.renamedAway &&
    change.kind === "RESTART" &&
    instancesOf(before.spec) > 0 &&
    isSameJson(mountsOf(before.spec), mountsOf(spec));
  const renamedAway = before?.renamedAway?.filter(
    (it) => canRename(state, it) && !(isAccepted && needsRename(spec, it)),
  );
  const hasLostData = before?.renamedAway?.some(
    (it) => needsRename(spec, it) && !canRename(state, it),
  );
  return {
    id,
    spec,
    version,
    number: nextNumber(state, { before, restored }),
    revision,
    createdAt,
    lastConfigChangeAt: isSameConfig ? before.lastConfigChangeAt : version,
    lastScalingAt: isSameCount ? before.lastScalingAt : version,
    checksAddress: allowsLoopback(state, restored ?? before, spec) ? undefined : true,
    checksHost: proven ? proven.checksHost : spec.rimrock.hosts && true,
    owner,
    author: nextAuthor((restored ?? saving).author, before?.author),
    restoredBy: restored && saving.author.value,
    demandGrant: restored
      ? restored.demandGrant
      : demandGrantOf(state, saving.author, { spec, specs: saving.specs }),
    ...(spec.rimrock.step && runOf(state, change, version, restored)),
    ...(renamedAway?.[0] && { renamedAway }),
    ...((before?.awaitsStart || hasLostData) && instancesOf(spec) === 0 && { awaitsStart: true }),
    stoppedCount:
      before && instancesOf(spec) === 0
        ? instancesOf(before.spec) || before.stoppedCount
        : undefined,
  };
}

function runOf(
  { cold }: State,
  { id, run, before }: ServiceChange,
  version: Version,
  restored: Definition | undefined,
): Pick<Definition, "run" | "isRunMissed"> {
  if (restored?.run && restored.run > (cold.completedRuns.get(id) ?? ""))
    return { run: restored.run, isRunMissed: true };
  if (restored || run === "NONE") return {};
  return run === "NEW" ? { run: version } : { run: before?.run, isRunMissed: before?.isRunMissed };
}

/** Checks that an earlier release stored go on passing on loopback, also after a rollback. */
function allowsLoopback({ cold }: State, stored: Definition | undefined, spec: RunSpec): boolean {
  const checksOf = (it: RunSpec) => (isPod(it) ? [] : [it.healthChecks, it.readinessChecks]);
  const isSame = (it: Definition): boolean => isSameJson(checksOf(it.spec), checksOf(spec));
  if (stored === undefined) return false;
  if (isSame(stored)) return !stored.checksAddress;
  // That release's versions are the oldest, so for most services this reads only one.
  for (const version of storedVersions(cold.definitions, spec.id).toReversed()) {
    const old = cold.definitions.get(`${spec.id} ${version}`);
    if (old === undefined || old === "DELETED") continue;
    if (old.checksAddress) return false;
    if (isSame(old)) return true;
  }
  return false;
}

function saveGroups(state: State, plan: ChangePlan, version: Version, author: Author): void {
  const { groups: versions, deletions } = state.cold;
  for (const id of plan.removedGroups.filter((each) => each !== ROOT)) {
    state.groups.delete(id);
    versions.put(`${id} ${version}`, "DELETED");
    deletions.put(`${version} ${id}`, "GROUP");
  }
  const sent = new Map(plan.groups.map((group) => [group.id, group]));
  const touched = [...plan.services.map(({ id }) => id), ...sent.keys(), ...plan.removedGroups];
  for (const id of new Set([ROOT, ...sent.keys(), ...touched.flatMap(ancestorsOf)])) {
    const known = sent.get(id) ?? groupOf(state, id);
    if (known === undefined) continue;
    const group = { id, dependencies: known.dependencies, enforceRole: known.enforceRole, version };
    const { seq, owner } = state.groups.get(id) ?? {
      seq: state.tables.newSeq(),
      owner: author.value,
    };
    state.groups.put({ ...group, seq, owner });
    versions.put(`${id} ${version}`, group);
    for (const old of storedVersions(versions, id, ALL_VERSIONS).slice(VERSIONS_KEPT)) {
      versions.delete(`${id} ${old}`);
    }
  }
}

function dropOldVersions(state: State, id: string): void {
  const old = storedVersions(state.cold.definitions, id, ALL_VERSIONS).slice(VERSIONS_KEPT);
  if (old.length === 0) return;
  const used = versionsInUse(state, id);
  for (const version of old) {
    if (!used.has(version)) dropDefinition(state, id, version);
  }
}

/** For a deleted service whose last instance has gone, since `purgeDeleted` may have skipped it. */
export function schedulePurge({ cold }: State, id: string): void {
  const [deletedAt] = storedVersions(cold.definitions, id, 1);
  const key = `${deletedAt} ${id}`;
  if (cold.deletions.get(key) === undefined) cold.deletions.put(key, "SERVICE");
}

/** Forgets what was deleted long ago, and the groups' versions that would lack it. */
function purgeDeleted({ state, nowMs }: Turn, limit: number): void {
  const { deletions, definitions, groups, historyKeys } = state.cold;
  for (const [key, kind] of deletions.entries({ limit })) {
    const [deletedAt = "", id = ""] = key.split(" ");
    if (Date.parse(deletedAt) > nowMs - DELETED_KEPT_MS) return;
    // The versions of a service that was created again are dropped by their number.
    const isBack = kind === "SERVICE" && state.services.has(id);
    if (!isBack && lockOf(state, id) && kind === "SERVICE") continue;
    deletions.delete(key);
    // Kept volumes need their definitions for any time, and must not hold up the other purges.
    if (isBack || (kind === "SERVICE" && state.targets.has(id))) continue;
    const isPast = (version: Version) => version <= deletedAt;
    if (kind === "GROUP") dropVersions(groups, id, isPast);
    else
      for (const version of storedVersions(definitions, id, ALL_VERSIONS).filter(isPast))
        dropDefinition(state, id, version);
    if (kind === "SERVICE" && state.cold.completedRuns.get(id)) state.cold.completedRuns.delete(id);
    dropUnlisted(state, dropVersions(historyKeys, id, isPast));
    for (const above of ancestorsOf(id)) dropVersions(groups, above, (it) => it < deletedAt);
  }
}
