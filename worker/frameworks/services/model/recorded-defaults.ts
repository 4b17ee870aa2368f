/**
 * A stored strategy of 1 and 1, or deadline of 600 s, does not show whether the user chose it.
 * The options `whenFull` and `autoDeadline` record that.
 */

import type { RimrockOptions } from "../../../protocol/services/policies.ts";
import { type RunSpec, schedulingOf } from "../../../protocol/services/run-spec.ts";
import { isSameJson, withoutUndefined } from "../../../std/plain-json.ts";
import { SAFE_OPTIONS } from "./defaults.ts";
import { changeKind } from "./difference.ts";
import { withServicePorts } from "./service-ports.ts";
import type { Reading } from "./tree.ts";
import { startsFirst } from "./when-full.ts";

type Recorded = Pick<RimrockOptions, "whenFull" | "autoDeadline">;

interface Sent extends Recorded {
  readonly deadlineSeconds?: number;
  readonly hasStrategy: boolean;
  readonly isMerge: boolean;
}

export function withRecordedDefaults<Spec extends RunSpec>(
  spec: Spec,
  sent: Sent,
  reading: Reading,
): Spec {
  const { autoDeadline, deadlineSeconds } = spec.rimrock;
  const isFile = reading.dialect === "RIMROCK" && !sent.isMerge;
  const isAuto =
    sent.autoDeadline ?? (sent.deadlineSeconds === undefined && (isFile || autoDeadline));
  const recorded = withRecorded(spec, {
    whenFull: sent.whenFull ?? defaultWhenFull(spec, sent, reading),
    // A response may come back with only its deadline edited.
    autoDeadline: (isAuto && deadlineSeconds === SAFE_OPTIONS.deadlineSeconds) || undefined,
  });
  const stored = reading.tree.spec(spec.id);
  if (!stored || !recordsNothing(stored) || recordsNothing(recorded)) return recorded;
  // Applying an unchanged file after an upgrade must not make a new version.
  const numbered = withServicePorts([spec], reading);
  const isSame = (it: RunSpec) => ["NONE", "SCALE"].includes(changeKind(stored, it));
  return numbered.ok && numbered.value.every(isSame) ? spec : recorded;
}

/** True for every service that 0.3.0 stored. */
export function recordsNothing({ rimrock }: RunSpec): boolean {
  return !rimrock.whenFull && !rimrock.autoDeadline;
}

/** Replaces both options. */
export function withRecorded<Spec extends RunSpec>(
  spec: Spec,
  { whenFull, autoDeadline }: Recorded,
): Spec {
  return { ...spec, rimrock: withoutUndefined({ ...spec.rimrock, whenFull, autoDeadline }) };
}

function defaultWhenFull(
  spec: RunSpec,
  { hasStrategy, isMerge }: Sent,
  { dialect, tree }: Reading,
): Recorded["whenFull"] {
  const stored = tree.spec(spec.id);
  const { whenFull, deadlineSeconds } = spec.rimrock;
  // Marathon's clients send the stored strategy back, and cannot see the option.
  const keepsStrategy =
    dialect === "RIMROCK"
      ? isMerge && !hasStrategy
      : stored && isSameJson(schedulingOf(spec).upgrade, schedulingOf(stored).upgrade);
  if (keepsStrategy && (whenFull || stored?.rimrock.deadlineSeconds)) return whenFull;
  if (!startsFirst(spec) || deadlineSeconds === 0) return undefined;
  return dialect === "RIMROCK" && !hasStrategy && !isMerge ? "stop-first" : "wait";
}
