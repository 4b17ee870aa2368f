/**
 * The order of services. A service waits for what it and its groups name; a group stands for all
 * that is below it. An id that does not exist is ignored.
 */

import { dependenciesOf } from "../../../protocol/services/run-spec.ts";
import { ancestorsOf } from "./ids.ts";
import { conditionsOf } from "./lifecycle.ts";
import { beforeIdOf } from "./steps.ts";
import type { Tree } from "./tree.ts";

/**
 * Services by the length of their longest chain of dependencies, shortest first. With
 * `sharesLevels`, a dependency with a condition may be on the service's level, but on no later one.
 */
export function dependencyLevels(
  ids: Iterable<string>,
  tree: Tree,
  { sharesLevels } = { sharesLevels: true },
): string[][] {
  const all = [...ids];
  const { depths } = walk(all, tree, { sharesLevels });
  const levels: string[][] = [];
  for (const id of all) {
    const depth = depths.get(id) ?? 0;
    levels[depth] ??= [];
    levels[depth].push(id);
  }
  // This closes the gaps.
  return levels.filter((level) => level.length > 0);
}

/** A cycle that can be reached from one of the ids. It ends with its first id. */
export function findCycle(ids: readonly string[], tree: Tree): readonly string[] | undefined {
  return walk(ids, tree, { sharesLevels: false }).cycle;
}

/** Without recursion, because a chain may hold every service. */
function walk(ids: readonly string[], tree: Tree, { sharesLevels }: { sharesLevels: boolean }) {
  const depths = new Map<string, number>();
  const entered = new Set<string>();
  const path = [{ id: "", waiting: [...ids], depth: 0 }];
  let cycle: string[] | undefined;
  for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
    const next = top.waiting.at(-1);
    if (next === undefined) {
      depths.set(top.id, top.depth + (tree.spec(top.id) === undefined ? 0 : 1));
      path.pop();
    } else if (!entered.has(next)) {
      entered.add(next);
      path.push({ id: next, waiting: awaitedBy(next, tree), depth: 0 });
    } else {
      if (!depths.has(next)) cycle ??= [...path.map(({ id }) => id), next];
      const spec = tree.spec(top.id);
      const isShared =
        sharesLevels && spec?.rimrock.dependsOn !== undefined && conditionsOf(spec).has(next);
      top.depth = Math.max(top.depth, (depths.get(next) ?? 0) - Number(isShared));
      top.waiting.pop();
    }
  }
  return { depths, cycle: cycle?.slice(cycle.indexOf(cycle.at(-1) ?? "")) };
}

/** The services and groups that come directly before a service or group. */
export function awaitedBy(id: string, tree: Tree): string[] {
  const ofGroup = (groupId: string) => tree.group(groupId)?.dependencies ?? [];
  const spec = tree.spec(id);
  if (spec === undefined) return [...tree.children(id), ...ofGroup(id)];
  const own = spec.rimrock.before === undefined ? [] : [beforeIdOf(id)];
  return [...own, ...dependenciesOf(spec), ...ancestorsOf(id).flatMap(ofGroup)];
}

/** Omits the dependencies with a condition, which is awaited within a step of the deployment. */
export function deployedBefore(id: string, tree: Tree): string[] {
  const spec = tree.spec(id);
  const conditions = spec?.rimrock.dependsOn && conditionsOf(spec);
  return awaitedBy(id, tree).filter((each) => !conditions?.has(each));
}
