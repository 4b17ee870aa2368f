/** Describes the engine's plan for people: what happens to each service, and why. */

import type { Plan, PlannedService } from "../../../protocol/services/answers.ts";
import {
  constraintsOf,
  instancesOf,
  isResident,
  type RunSpec,
} from "../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { rollingBounds } from "../core/bounds.ts";
import type { ChangeRequest } from "../core/commands.ts";
import type { ChangePlan, ServiceChange } from "../core/plan.ts";
import { definitionOf, instancesOfService } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { nextNumber } from "../core/version-numbers.ts";
import { instancesWithData, takesVolumesOf } from "../core/volumes.ts";
import type { Fit, Wish } from "../fit/fit.ts";
import { differences } from "../model/difference.ts";
import { specWarnings } from "../model/warnings.ts";
import { serviceWarnings } from "./warnings.ts";

const ACTIONS = {
  CREATE: "create",
  DELETE: "delete",
  SCALE: "scale",
  IN_PLACE: "update",
  RESTART: "restart",
} as const;

/** The services that ask more of the agents. Shrinking is never refused for lack of room. */
export function wishesOf({ services }: ChangePlan): readonly Wish[] {
  return services.flatMap(({ before, spec, kind }) => {
    const restarts = kind === "RESTART";
    const grows = countOf(spec) > countOf(before?.spec);
    const isConstrained =
      spec && before && !isSameJson(constraintsOf(spec), constraintsOf(before.spec));
    return spec && (restarts || grows || isConstrained) ? [{ spec, restarts }] : [];
  });
}

export function shownPlan(
  state: State,
  plan: ChangePlan,
  { change: { specs }, isRollBack }: Pick<ChangeRequest, "change" | "isRollBack">,
  { misfits, unchecked, secrets }: Fit,
): Plan {
  const stepOf = new Map(plan.steps.flatMap((step, at) => step.map(({ id }) => [id, at] as const)));
  const changed = plan.services
    .toSorted((a, b) => (stepOf.get(a.id) ?? 0) - (stepOf.get(b.id) ?? 0))
    .map((change) => ({
      ...plannedService(state, { ...change, isRollBack }),
      misfit: misfits.get(change.id),
    }));
  const unchanged = specs
    .filter(({ id }) => !stepOf.has(id))
    .map(
      (spec): PlannedService => ({
        id: spec.id,
        action: "none",
        summary: "Stays as it is.",
        instances: { before: countOf(spec), after: countOf(spec) },
        fields: [],
        destroys_data: false,
        warnings: secrets && serviceWarnings(state, secrets, spec),
      }),
    );
  return {
    services: [...changed, ...unchanged],
    locked_by: plan.lockedBy,
    replaces: plan.replaces,
    unchecked,
  };
}

type Described = ServiceChange & Pick<ChangeRequest, "isRollBack">;

function plannedService(state: State, change: Described): PlannedService {
  const { id, before, spec, kind, revision } = change;
  const instances = instancesOfService(state, id);
  const data = volumeEffects(state, change);
  const warnings = [...(spec && kind !== "SCALE" ? specWarnings(spec) : []), ...data.warnings];
  const stopped = instances.filter((it) => it.launch && it.revision !== revision).length;
  return {
    id,
    action: ACTIONS[kind],
    version_number: spec && nextNumber(state, { before }),
    summary: spec
      ? `${summaryOf(change, spec, stopped)}${data.text}`
      : `Is deleted, which stops ${counted(stopped)}${data.text}.`,
    instances: { before: countOf(before?.spec), after: countOf(spec) },
    fields: before && spec ? differences(before.spec, spec) : [],
    destroys_data: data.destroys,
    ...(warnings.length > 0 && { warnings }),
  };
}

/** `text` continues the summary. */
function volumeEffects(
  state: State,
  { id, before, spec, keepsVolumes }: ServiceChange,
): { text: string; destroys: boolean; warnings: readonly string[] } {
  const none = { text: "", destroys: false, warnings: [] };
  const holders = instancesWithData(state, id);
  const [first] = holders;
  if (first === undefined || (before && spec)) return none;
  const { length } = holders.flatMap(({ reservation }) => reservation?.volumeIds ?? []);
  const volumes = formatCount(length, "persistent volume");
  if (spec === undefined)
    return keepsVolumes
      ? { ...none, text: `, and keeps ${volumes} for when it is deployed again` }
      : { ...none, text: `, and destroys ${volumes}`, destroys: true };
  if (takesVolumesOf(spec, definitionOf(state, first).spec))
    return { ...none, text: ` It gets ${volumes} back.` };
  const warning =
    `It does not get ${volumes} of the removed service back: its volumes, 'role' or 'set' differ. ` +
    `The data is kept: rimrock volume list --service ${id}`;
  return { ...none, warnings: [warning] };
}

function summaryOf(
  { kind, before, isRollBack }: Described,
  spec: RunSpec,
  outdated: number,
): string {
  const more = countOf(spec) - countOf(before?.spec);
  const some = (count: number) =>
    spec.rimrock.everyAgent ? "an instance on every agent" : counted(count);
  if (kind === "CREATE")
    return more > 0 ? `Is new, and starts ${some(more)}.` : "Is new, and suspended.";
  if (kind === "RESTART")
    return outdated > 0
      ? restartText(spec, { outdated, isRollBack })
      : `Runs ${some(countOf(spec))}; none has to restart.`;
  if (more > 0) return `Starts ${some(more)}; nothing restarts.`;
  if (more < 0)
    return `Stops ${some(-more)}; ${isResident(spec) ? "all volumes stay" : "nothing restarts"}.`;
  return kind === "SCALE" && countOf(spec) > 0
    ? "Takes up what its last deployment left undone."
    : "Is updated; nothing restarts or moves.";
}

function restartText(
  spec: RunSpec,
  { outdated, isRollBack }: { outdated: number; isRollBack: boolean | undefined },
): string {
  const { set, everyAgent, canaries, rollBack, deadlineSeconds } = spec.rimrock;
  const count = everyAgent ? outdated : countOf(spec);
  const kept = Math.min(rollingBounds(spec, { count, isRollBack }).minHealthy, outdated);
  const pace = kept > 0 ? `keeping at least ${kept} up` : "which may leave none up meanwhile";
  const parts = [
    `Restarts ${counted(outdated)}`,
    set ? "one at a time" : pace,
    !isRollBack &&
      canaries > 0 &&
      `with a pause after ${formatCount(canaries, "canary", "canaries")}`,
    rollBack &&
      deadlineSeconds > 0 &&
      `and goes back unless it succeeds within ${formatSpan(deadlineSeconds * 1_000)}`,
  ];
  return `${parts.filter(Boolean).join(", ")}.`;
}

function countOf(spec: RunSpec | undefined): number {
  return spec === undefined ? 0 : instancesOf(spec);
}

function counted(instances: number): string {
  return formatCount(instances, "instance");
}
