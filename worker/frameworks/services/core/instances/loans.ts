/**
 * On a full cluster, a new instance starts on the CPUs of an old one, and a migration on those of
 * a service that it prepares (docs/internals/claims.md#cpu-loans).
 *
 * Within a service, whichever of the two ends first leaves the CPUs to the other. So an old
 * instance that crashes borrows them back, and ending a loan means stopping one of the two.
 */

import { type RunSpec, scalarsOf } from "../../../../protocol/services/run-spec.ts";
import { isTerminal } from "../../../../protocol/task-state.ts";
import { defined } from "../../../../std/assert.ts";
import type { Pending } from "../../../core/pending.ts";
import { parentOf, parseTaskId } from "../../model/ids.ts";
import { mayExit } from "../../model/lifecycle.ts";
import { isInProject } from "../../model/project.ts";
import {
  BORROW_AFTER_MS,
  LOAN_MAX_MS,
  mayBorrowOnce,
  quarterOf,
  stopsInTime,
  whenFullOf,
} from "../../model/when-full.ts";
import { isRequiredTo } from "../facts/dependents.ts";
import { putInstance, retire } from "../lifecycle/instances.ts";
import { launchMsOf, placeableOf, type Replicas } from "../lifecycle/replicas.ts";
import { staysInPlace } from "../rows/bounds.ts";
import { isDone, isServing, isWaiting } from "../rows/instance-facts.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { affectedIds, definitionOf, instancesOfService, isInformed, lockOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { relapsingUntilMs } from "./relapses.ts";

/** A claim lists so many, on as many agents as possible. */
const LENDERS_MAX = 32;
/** An instance that has not restarted so long after its backoff has lost its room. */
export const RESTART_MS = 30_000;

export interface Loan {
  readonly borrower: InstanceRow;
  /** Undefined for a migration whose lender has ended, since a migration inherits nothing. */
  readonly lender: InstanceRow | undefined;
  readonly endsMs: number;
}

export function loanOf(state: State, borrower: InstanceRow): Loan | undefined {
  const { lender: taskId, stagedMs = 0 } = borrower.launch ?? {};
  if (taskId === undefined) return undefined;
  const { specId, instanceId = "" } = parseTaskId(taskId) ?? {};
  const found = state.instances.get(instanceId);
  const lender = found?.launch?.tasks.some(({ id }) => id === taskId) ? found : undefined;
  const isOpen = lender !== undefined || specId !== borrower.serviceId;
  return isOpen ? { borrower, lender, endsMs: stagedMs + LOAN_MAX_MS } : undefined;
}

export function loansOf(state: State, instances: readonly InstanceRow[]): readonly Loan[] {
  return instances.filter(({ launch }) => launch?.lender).flatMap((it) => loanOf(state, it) ?? []);
}

/** A step, or a service that others wait for to complete. */
export function isMigration(state: State, { id, spec, oneOffOf }: Definition): boolean {
  const isOneShot = mayExit(spec) && isRequiredTo(state, id, "completed");
  return !oneOffOf && (isOneShot || Boolean(spec.rimrock.step));
}

/** Whether the rollout may make room by itself. A canary would borrow until it is promoted. */
export function makesRoom(state: State, { target, definition, isUpdating }: Replicas): boolean {
  const { rollout } = target;
  if (!rollout || rollout.canaries !== undefined || staysInPlace(definition.spec)) return false;
  if (isMigration(state, definition)) return mayBorrowOnce(definition.spec);
  return isUpdating && whenFullOf(definition.spec) !== "wait";
}

/** From when the waiting instance may borrow. */
export function borrowMsOf(replicas: Replicas, instance: InstanceRow): number {
  if (instance.revision !== replicas.definition.revision) return 0;
  const { stall, hasOverrun } = replicas.target.rollout ?? {};
  if (hasOverrun || stall?.state === "PREEMPTING") return Infinity;
  return Math.max(instance.sinceMs, launchMsOf(replicas, instance)) + BORROW_AFTER_MS;
}

/** What the claim for this waiting instance may borrow. */
export function lendersFor(
  state: State,
  replicas: Replicas,
  instance: InstanceRow,
): Pending["loans"] {
  const { target, definition, all, nowMs } = replicas;
  if (!makesRoom(state, replicas) || nowMs < borrowMsOf(replicas, instance)) return undefined;
  const isOld = instance.revision !== definition.revision;
  if (isOld && instance.incarnation === 0) return undefined;
  const loans = loansOf(state, all);
  const count = isOld ? 1 : quarterOf(target.count) - loans.length;
  const busy = new Set(loans.flatMap(({ borrower, lender }) => [borrower, lender]));
  const { spec } = definitionOf(state, instance);
  const suits = (it: RunSpec): boolean => it.role === spec.role && [spec, it].every(stopsInTime);
  const able = candidatesFor(state, replicas, { isOld }).filter(
    (it) =>
      !busy.has(it) &&
      it.launch &&
      !it.launch.stop &&
      !it.reservation &&
      it.lostSinceMs === undefined &&
      !state.index.closuresOfAgent.has(it.site?.agentId ?? "") &&
      suits(definitionOf(state, it).spec),
  );
  const onAgents = new Map(able.toReversed().map((it) => [it.site?.agentId, it]));
  const lenders = [...new Set([...[...onAgents.values()].reverse(), ...able])]
    .slice(0, LENDERS_MAX)
    .flatMap(({ launch }) => launch?.tasks.find((it) => !isTerminal(it.state))?.id ?? []);
  return count > 0 && lenders.length > 0 ? { count, lenders } : undefined;
}

function candidatesFor(
  state: State,
  { definition, fresh, old }: Replicas,
  { isOld }: { readonly isOld: boolean },
): readonly InstanceRow[] {
  if (isOld) return fresh.filter((it) => it.launch?.lender && !isDone(it));
  if (!isMigration(state, definition))
    return old.toSorted((a, b) => Number(isServing(a)) - Number(isServing(b)));
  const { id, spec } = definition;
  const project = isInProject(spec) ? state.index.servicesOfGroup.get(parentOf(id)) : [];
  return [...new Set([...affectedIds(lockOf(state, id) ?? { steps: [] }), ...project])]
    .flatMap((other) => state.services.get(other) ?? [])
    .filter((it) => it.id !== id && !it.spec.rimrock.step)
    .sort((a, b) => (scalarsOf(b.spec).cpus ?? 0) - (scalarsOf(a.spec).cpus ?? 0))
    .flatMap((it) => instancesOfService(state, it.id));
}

/** A stage of `converge`. It comes before the update, which might stop another old instance. */
export function endLoans(turn: Turn, replicas: Replicas): void {
  const { state, nowMs } = turn;
  if (!isInformed(state)) return;
  for (const { borrower, lender, endsMs } of loansOf(state, replicas.all)) {
    if (borrower.lostSinceMs !== undefined) continue;
    const pair = lender?.serviceId === borrower.serviceId ? [borrower, lender] : undefined;
    const stopping = (pair ?? [borrower]).find(({ launch }) => launch?.stop);
    if (stopping) limitDrain(turn, stopping, endsMs);
    else if (pair) settlePair(turn, replicas, pair, { isOverdue: nowMs >= endsMs });
    // Kill it without `retire`, so that a partial migration counts as failed.
    else if (nowMs >= endsMs || !makesRoom(state, replicas))
      for (const { id } of borrower.launch?.tasks ?? []) state.session.ledger.kill(id);
  }
  if (replicas.isUpdating && !turn.dirty.has(replicas.target.id)) returnInherited(turn, replicas);
}

function limitDrain(turn: Turn, instance: InstanceRow, dueMs: number): void {
  const { launch } = instance;
  if (launch?.stop?.state === "DRAINING" && launch.stop.dueMs > dueMs)
    putInstance(turn, { ...instance, launch: { ...launch, stop: { ...launch.stop, dueMs } } });
}

function settlePair(
  turn: Turn,
  replicas: Replicas,
  pair: readonly InstanceRow[],
  { isOverdue }: { readonly isOverdue: boolean },
): void {
  const { target, definition } = replicas;
  const fresh = pair.find(({ revision }) => revision === definition.revision);
  const old = pair.find(({ revision }) => revision !== definition.revision);
  if (fresh && old && isDone(fresh)) retire(turn, old);
  else if (!fresh || !old || isOverdue || !makesRoom(turn.state, replicas)) {
    retire(turn, defined(pair.find((it) => !isServing(it)) ?? fresh ?? old, "a pair has members"));
    if (target.rollout && isOverdue)
      turn.state.targets.put({ ...target, rollout: { ...target.rollout, hasOverrun: true } });
  }
}

/** When a crashed lender stops trying to borrow its CPUs back, which quota may prevent. */
export function returnMsOf({ keepsRoomMs = Infinity }: InstanceRow): number {
  return keepsRoomMs - RESTART_MS + BORROW_AFTER_MS;
}

/** Stops a new instance that is not ready, and has inherited what its crashed lender now lacks. */
function returnInherited(turn: Turn, replicas: Replicas): void {
  const { pending, nowMs } = replicas;
  for (const old of restartingOf(replicas).filter((it) => returnMsOf(it) <= nowMs)) {
    const heir = pending.find(
      ({ launch }) => launch?.lender && parseTaskId(launch.lender)?.instanceId === old.id,
    );
    if (heir === undefined || isServing(heir)) continue;
    retire(turn, heir);
    putInstance(turn, { ...old, keepsRoomMs: nowMs + RESTART_MS });
  }
}

/** The old instances that have crashed during the update, and are about to start again. */
function restartingOf(replicas: Replicas): readonly InstanceRow[] {
  const { definition, pending, nowMs, isUpdating } = replicas;
  if (!isUpdating || staysInPlace(definition.spec)) return [];
  // The new version may be the fix for an old one that keeps crashing.
  if (nowMs < relapsingUntilMs(replicas)) return [];
  return pending.filter(
    (it) => isWaiting(it) && it.revision !== definition.revision && nowMs < (it.keepsRoomMs ?? 0),
  );
}

/** Those that may launch on kept room now. No new instance takes that of a crashed old one. */
export function keptRoomTakers(replicas: Replicas): readonly InstanceRow[] {
  const [placeable, restarting] = [placeableOf(replicas, replicas.nowMs), restartingOf(replicas)];
  return restarting.length > 0 ? placeable.filter((it) => restarting.includes(it)) : placeable;
}
