/** Dependencies outside the steps of a deployment: after it has failed, and those that it omits. */

import type { Identity } from "../../../../api/identity.ts";
import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { cutText } from "../../../../std/cut-text.ts";
import { awaitedBy, deployedBefore } from "../../model/dependencies.ts";
import { changeKind } from "../../model/difference.ts";
import { conditionsOf } from "../../model/lifecycle.ts";
import { beforeIdOf } from "../../model/steps.ts";
import { changedTree, type Tree, type TreeChange } from "../../model/tree.ts";
import { hasFailed, runStateOf } from "../instances/steps.ts";
import type { Action, Deployment } from "../rows.ts";
import {
  affectedIds,
  definitionAt,
  findService,
  listServices,
  lockOf,
  treeOf,
} from "../selectors.ts";
import type { State } from "../state.ts";
import { unmetCondition } from "./conditions.ts";

const NAMES_LENGTH = 300;

/** A service that this one depends on, and that has not finished deploying. */
export function unmetDependency(state: State, id: string): string | undefined {
  const unmet = unmetCondition(state, id);
  if (unmet) return unmet.id;
  const tree = treeOf(state);
  const ids = withMembers(tree, deployedBefore(id, tree));
  // Stopping the dependency that failed does not make it ready, but a step can be skipped.
  const known = state.services.get(state.targets.get(id)?.awaits ?? "");
  if (known && ids.has(known.id) && instancesOf(known.spec) === 0 && !known.spec.rimrock.step)
    return known.id;
  // Within one deployment, the steps keep the order.
  const lock = lockOf(state, id);
  // Rolling a failed step back does not do its work for the services that were waiting for it.
  const isFailed = (each: string) => {
    const step = state.services.get(each);
    return (known || !lock) && step && hasFailed(step, state.targets.get(each));
  };
  // The last is likely to finish last, which saves looking again.
  return [...ids]
    .sort()
    .findLast(
      (each) =>
        (isUnfinished(state, each) || isFailed(each)) && !(lock && lockOf(state, each) === lock),
    );
}

/** What comes directly before the service, with the members of the groups among that. */
export function awaitedServices(state: State, id: string): ReadonlySet<string> {
  const tree = treeOf(state);
  return withMembers(tree, awaitedBy(id, tree));
}

function withMembers(tree: Tree, awaited: readonly string[]): ReadonlySet<string> {
  const ids = new Set(awaited);
  for (const each of ids) if (tree.group(each)) for (const it of awaitedBy(each, tree)) ids.add(it);
  return ids;
}

function isUnfinished({ services, targets }: State, id: string): boolean {
  const service = services.get(id);
  if (service === undefined || instancesOf(service.spec) === 0) return false;
  return targets.get(id)?.provedVersion !== service.version;
}

/** Whether an action also waits for the dependencies outside its deployment. */
export function keepsOrder(state: State, deployment: Deployment, { id, type }: Action): boolean {
  const { services, targets } = state;
  const { awaits, provedVersion } = targets.get(id) ?? {};
  const proved = provedVersion === undefined ? undefined : definitionAt(state, id, provedVersion);
  const spec = services.get(id)?.spec;
  const hasRun =
    proved && spec && instancesOf(proved.spec) > 0 && changeKind(proved.spec, spec) !== "RESTART";
  const isManualRollBack = deployment.isRollBack && !deployment.rollBackOf;
  if (spec?.rimrock.dependsOn && type !== "START" && !isManualRollBack) {
    const isDeployed = (other: string) => lockOf(state, other)?.id === deployment.id;
    if (!hasRun || [...conditionsOf(spec).keys()].some(isDeployed)) return true;
  }
  // Steps hold back only new versions. A cancellation may return to one.
  if (hasRun || isManualRollBack) return !!awaits && !services.get(awaits)?.spec.rimrock.step;
  if (awaits || type === "START") return !!awaits;
  return [id, ...awaitedBy(id, treeOf(state))].some((each) => {
    const service = services.get(each);
    return service && runStateOf(service, targets.get(each)) !== "DONE";
  });
}

/** By service: the dependencies that the change's deployment does not wait for. */
export function dependencyWarnings(
  state: State,
  caller: Identity,
  change: TreeChange,
  { steps }: Pick<Deployment, "steps">,
): ReadonlyMap<string, readonly string[]> {
  const tree = changedTree(treeOf(state), change);
  const deployed = new Set(affectedIds({ steps }));
  const lateOf = new Map<string, string | undefined>();
  const findLate = (id: string): string | undefined => {
    if (!lateOf.has(id)) {
      const seen = [findService(state, caller, id) ?? listServices(state, caller, id)].flat();
      lateOf.set(id, seen.find((it) => !deployed.has(it.id) && isUnfinished(state, it.id))?.id);
    }
    return lateOf.get(id);
  };
  const warningsOf = (id: string): readonly string[] => {
    const others = [...new Set(awaitedBy(id, tree))].filter((it) => it !== beforeIdOf(id));
    const missing = cutText(
      others.filter((it) => !tree.spec(it) && !tree.group(it)).join(", "),
      NAMES_LENGTH,
    );
    const late =
      deployed.has(id) &&
      !state.targets.get(id)?.awaits &&
      deployedBefore(id, tree)
        .filter((it) => it !== beforeIdOf(id))
        .map(findLate)
        .find(Boolean);
    return [
      missing &&
        `These dependencies are ignored, because no such service or project exists: ${missing}. ` +
          "Check the names. A service cannot depend on a job; run the job first.",
      late &&
        `The dependency ${late} has not finished deploying, and this deployment does not wait for it. ` +
          `To keep the order, first run: rimrock service wait ${late}`,
    ].flatMap((it) => it || []);
  };
  return new Map(change.specs.map(({ id }) => [id, warningsOf(id)]));
}
