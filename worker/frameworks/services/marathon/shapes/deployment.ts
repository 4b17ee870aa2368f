/** A deployment, its steps, and the plan that events carry. */

import type { Action, Deployment } from "../../core/rows.ts";
import type { State } from "../../core/state.ts";
import { ROOT } from "../../model/ids.ts";
import { deployedReadinessJson } from "./app.ts";
import { snapshotOf } from "./snapshot.ts";

const VERBS = { START: "Start", STOP: "Stop", SCALE: "Scale", RESTART: "Restart" } as const;

export function deploymentJson(state: State, { id, version, steps, step }: Deployment) {
  const actions = steps.flat();
  const idsOf = (some: readonly Action[]) => [...new Set(some.map((action) => action.id))];
  return {
    id,
    version,
    affectedApps: idsOf(actions.filter(({ isPod }) => !isPod)),
    affectedPods: idsOf(actions.filter(({ isPod }) => isPod)),
    steps: steps.map(stepJson),
    currentActions: (steps[step] ?? []).map((action) => {
      const service = state.services.get(action.id);
      const results = service ? deployedReadinessJson(snapshotOf(state, service)) : [];
      return { ...actionJson(action), readinessCheckResults: results };
    }),
    currentStep: step + 1,
    totalSteps: steps.length,
  };
}

/** Typed clients need `original` and `target`, but accept empty trees. */
export function planJson({ id, version, steps }: Deployment) {
  const tree = { id: ROOT, version, apps: [], groups: [], dependencies: [] };
  return { id, version, original: tree, target: tree, steps: steps.map(stepJson) };
}

export function stepJson(actions: readonly Action[]) {
  return { actions: actions.map(actionJson) };
}

function actionJson({ type, id, isPod }: Action) {
  const verb = VERBS[type];
  return isPod ? { action: `${verb}Pod`, pod: id } : { action: `${verb}Application`, app: id };
}
