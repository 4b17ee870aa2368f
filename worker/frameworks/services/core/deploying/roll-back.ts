/** Undoes a deployment with a new one, which touches only what the first touched. */

import type { Group } from "../../../../protocol/services/group.ts";
import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import type { Author } from "../../../core/contract.ts";
import { refusalText } from "../../../task/refusal.ts";
import { withCurrentBackup } from "../../model/backup.ts";
import { changeSpecs } from "../../model/changes.ts";
import { parentOf, ROOT } from "../../model/ids.ts";
import { changedTree, type TreeChange } from "../../model/tree.ts";
import { isServing } from "../rows/instance-facts.ts";
import type { Definition, Deployment, DeploymentRow, Ending, VersionedGroup } from "../rows.ts";
import {
  affectedIds,
  definitionAt,
  instancesOfService,
  pendingTargets,
  treeOf,
} from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { databaseRefusal } from "../volumes/database-writers.ts";
import { instancesWithData } from "../volumes/own.ts";
import { overTotals } from "./admission.ts";
import { hasPassed } from "./deadlines.ts";
import { draftDeployment, endDeployment, startDeployment } from "./deployments.ts";
import { foreignProjectRefusal } from "./foreign-project.ts";
import { takeoverRefusal } from "./host-claims.ts";
import { rollbackExemptions } from "./newer-data.ts";
import { hasOutdated, planOf, type ServiceChange } from "./plan.ts";
import { reportSaved, savePlan } from "./save.ts";
import { entryBefore } from "./versions.ts";

/** Every service of a failed deployment gets an event with its reason. */
const NOTES_MAX = 10;

interface Undoing {
  readonly restored: readonly Definition[];
  readonly removed: readonly string[];
  readonly author: Author;
  readonly traceparent: string | undefined;
  readonly ending: Ending;
  readonly keepsVolumes?: boolean;
}

/** Returns to the state before the deployment; what it created is deleted. */
export function undoDeployment(
  turn: Turn,
  deployment: DeploymentRow,
  by: Pick<Undoing, "author" | "traceparent" | "ending" | "keepsVolumes">,
): Result<Deployment, string> {
  const restored: Definition[] = [];
  const removed: string[] = [];
  for (const id of affectedIds(deployment)) {
    const before = entryBefore<Definition>(turn.state.cold.definitions, id, deployment.version);
    if (before === undefined) removed.push(id);
    else restored.push(before);
  }
  return rollBack(turn, deployment, { ...by, restored, removed });
}

/**
 * Ends a deployment because of one service, and goes back if that service asks for it. What the
 * deployment created stays, with its logs and volumes, and so do the writers of newer data.
 */
export function failDeployment(
  turn: Turn,
  deployment: DeploymentRow,
  { culprit, reason }: { readonly culprit: Definition; readonly reason: string },
): void {
  const { state } = turn;
  const goesBack = culprit.spec.rimrock.rollBack && deployment.rollBackOf === undefined;
  const ids = goesBack ? affectedIds(deployment) : [];
  const old = ids.flatMap((id) => lastGood(state, id, deployment) ?? []);
  const failedIds = pendingTargets(state, deployment.id).flatMap(({ id, rollout }) =>
    id === culprit.id || hasPassed(state, rollout?.deadlineMs) ? id : [],
  );
  const exempt = rollbackExemptions(state, deployment, { old, failedIds });
  const restored = old.filter(({ id }) => !exempt.has(id));
  const notes = [...exempt].map(([id, why]) => `${id} was not rolled back, because ${why}.`);
  if (notes.length > NOTES_MAX)
    notes.splice(NOTES_MAX, Infinity, `The same applies to ${notes.length - NOTES_MAX} more.`);
  const ending = { outcome: "FAILED", reason: [reason, ...notes].join(" ") } as const;
  if (restored.length === 0) {
    endDeployment(turn, deployment, ending);
    return;
  }
  const { author, traceparent } = deployment;
  const back = rollBack(turn, deployment, { restored, removed: [], author, traceparent, ending });
  if (back.ok) return;
  endDeployment(turn, deployment, {
    ...ending,
    reason: `${reason} The automatic rollback is not possible: ${back.error}`,
  });
}

/** The version just before may be a failure too, on which this deployment was forced. */
function lastGood(state: State, id: string, { version }: Deployment): Definition | undefined {
  const proved = state.targets.get(id)?.provedVersion;
  if (proved !== undefined) return definitionAt(state, id, proved);
  const before = entryBefore<Definition>(state.cold.definitions, id, version);
  const serving = instancesOfService(state, id).filter(isServing);
  const isGood = !state.services.has(id) || serving.some((it) => it.revision === before?.revision);
  return isGood ? before : undefined;
}

function rollBack(turn: Turn, undone: DeploymentRow, undoing: Undoing): Result<Deployment, string> {
  const { state } = turn;
  const { author, traceparent, ending } = undoing;
  const restored = undoing.restored.map((old) => ({
    ...old,
    spec: withCurrentBackup(old.spec, state.services.get(old.id)?.spec),
  }));
  const frame = frameOf(state, undone, undoing.removed);
  const tree = changedTree(treeOf(state), frame);
  // Others may have taken an id, or added a dependency, in the meantime.
  const specs = restored.map(({ spec }) => spec);
  const checked = changeSpecs(specs, {
    dialect: "MARATHON",
    tree,
    defaultRole: "*",
    isRollBack: true,
  });
  if (!checked.ok) return err(refusalText(checked.error));
  const change = { ...frame, specs, groups: [...frame.groups, ...checked.value.groups] };
  const takeover =
    takeoverRefusal(state, change) ??
    databaseRefusal(state, change) ??
    restored.map((old) => foreignProjectRefusal(state, old.author, old)).find(Boolean);
  if (takeover !== undefined) return err(takeover);
  const plan = planOf(
    state,
    change,
    restored.map((old) => returnTo(state, old)),
    // The deployment may have brought a removed service back to its data.
    (id) =>
      undoing.keepsVolumes ||
      instancesWithData(state, id).some((it) => it.hasOlderData || it.seq < undone.seq),
  );
  const full = overTotals(state, plan);
  if (full !== undefined) return err(`${full}.`);
  const byId = new Map(restored.map((old) => [old.id, old]));
  const version = savePlan(turn, plan, { author, restored: byId });
  const facts = { version, author, traceparent, isRollBack: true, rollBackOf: undone.id };
  const deployment = draftDeployment(turn, plan, facts);
  endDeployment(turn, undone, { ...ending, rolledBackBy: deployment.id }, deployment);
  reportSaved(turn, plan, author);
  startDeployment(turn, deployment);
  return ok(deployment);
}

function returnTo(state: State, old: Definition): ServiceChange {
  const { id, spec, revision } = old;
  const before = state.services.get(id);
  if (before === undefined) return { id, before, spec, revision, kind: "CREATE" };
  const restarts =
    instancesOf(spec) > 0 && (before.revision !== revision || hasOutdated(state, old));
  return { id, before, spec, revision, kind: restarts ? "RESTART" : "SCALE" };
}

/** The removals, and the groups as they were. A new group stays if anything is left in it. */
function frameOf(state: State, undone: Deployment, removedSpecs: readonly string[]): TreeChange {
  const tree = treeOf(state);
  const gone = new Set(removedSpecs);
  const groups = new Map<string, Group>();
  const created: string[] = [];
  for (const id of undone.groupIds.toSorted()) {
    const before = entryBefore<VersionedGroup>(state.cold.groups, id, undone.version);
    const hasParent = groups.has(parentOf(id)) || tree.group(parentOf(id)) !== undefined;
    if (before === undefined) created.push(id);
    else if (hasParent && (gone.has(id) || !state.services.has(id))) {
      groups.set(id, { id, dependencies: before.dependencies, enforceRole: before.enforceRole });
    }
  }
  const removedGroups: string[] = [];
  for (const id of created.toReversed()) {
    if (id === ROOT || !tree.group(id) || ![...tree.children(id)].every((it) => gone.has(it)))
      continue;
    gone.add(id);
    removedGroups.push(id);
  }
  return { specs: [], groups: [...groups.values()], removedSpecs, removedGroups };
}
