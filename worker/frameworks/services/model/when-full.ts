/** What a definition lets an update do on a full cluster. The engine and its plans share this. */

import type { RimrockOptions } from "../../../protocol/services/policies.ts";
import {
  instancesOf,
  isPod,
  type RunSpec,
  schedulingOf,
} from "../../../protocol/services/run-spec.ts";
import { type Needs, totalScalars } from "../../../sdk/placement/needs.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { needsOf } from "./needs.ts";

type WhenFull = NonNullable<RimrockOptions["whenFull"]>;

/** Offers and preemption come first, since a cluster with room needs no loan. */
export const BORROW_AFTER_MS = 5_000;
export const STOP_FIRST_AFTER_MS = 30_000;
/** Lender and borrower both have their full CPU weight, so a loan must not last. */
export const LOAN_MAX_MS = 3_600_000;

/** An earlier release did not store who chose the strategy, so its services never stop first. */
export function whenFullOf(spec: RunSpec): WhenFull {
  const { deadlineSeconds, whenFull } = spec.rimrock;
  return deadlineSeconds === 0 ? "wait" : (whenFull ?? (startsFirst(spec) ? "borrow" : "wait"));
}

/** For a step or a Compose migration. It runs once, so its loan must last until its deadline. */
export function mayBorrowOnce({ rimrock: { whenFull, deadlineSeconds } }: RunSpec): boolean {
  return whenFull !== "wait" && deadlineSeconds > 0 && deadlineSeconds * 1_000 <= LOAN_MAX_MS;
}

/** A loan goes on through the grace period of the instance that stops. */
export function stopsInTime(spec: RunSpec): boolean {
  const periods = isPod(spec)
    ? spec.containers.map(({ lifecycle }) => lifecycle?.killGracePeriodSeconds)
    : [spec.taskKillGracePeriodSeconds];
  return periods.every((seconds = 0) => seconds * 1_000 <= LOAN_MAX_MS);
}

/** How many instances borrow, or stop first, at a time. */
export function quarterOf(count: number): number {
  return Math.max(1, Math.floor(count / 4));
}

/** The most that stop first: never the only instance, and none that `rimrock.keep` protects. */
export function stopFirstCount(spec: RunSpec, count: number): number {
  const spare = count - Math.max(1, spec.rimrock.keep ?? 0);
  return whenFullOf(spec) === "stop-first" ? Math.max(0, Math.min(quarterOf(count), spare)) : 0;
}

/** Whether an update that scales down to `count` keeps its pace in the room that this frees. */
export function freesEnough(spec: RunSpec, old: RunSpec, count: number): boolean {
  return instancesOf(old) - count >= quarterOf(count) && fitsRoomOf(spec, old);
}

/** Whether an instance of `spec` can start wherever one of `old` has stopped. */
export function fitsRoomOf(spec: RunSpec, old: RunSpec): boolean {
  const [needs, had] = [needsOf(spec), needsOf(old)];
  const termsOf = ({ role, acceptedRoles, constraints }: Needs) => ({
    role,
    acceptedRoles,
    constraints,
  });
  const fixedPortsOf = ({ parts }: Needs) =>
    parts.flatMap(({ ports = [] }) => ports).filter(Boolean);
  const scalars = totalScalars(had);
  return (
    isSameJson(termsOf(needs), termsOf(had)) &&
    [...totalScalars(needs)].every(([kind, amount]) => amount <= (scalars.get(kind) ?? 0)) &&
    fixedPortsOf(needs).every((port) => fixedPortsOf(had).includes(port)) &&
    (needs.abilities ?? []).every((it) => had.abilities?.includes(it))
  );
}

export function startsFirst(spec: RunSpec): boolean {
  const { minimumHealthCapacity, maximumOverCapacity } = schedulingOf(spec).upgrade;
  return minimumHealthCapacity === 1 && maximumOverCapacity === 1;
}
