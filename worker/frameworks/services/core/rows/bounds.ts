/** The limits that a definition sets on where its instances run, and on how many run at once. */

import type { App } from "../../../../protocol/services/app.ts";
import { DATABASE_IMAGE, DATABASE_MOUNT } from "../../../../protocol/services/databases.ts";
import {
  isPod,
  isResident,
  type RunSpec,
  schedulingOf,
} from "../../../../protocol/services/run-spec.ts";
import { IMAGE_LABEL } from "../../../../protocol/services/volumes.ts";
import { isHostname } from "../../../../sdk/placement/site.ts";
import { isWithin } from "../../../../std/paths.ts";
import { mayExit } from "../../model/lifecycle.ts";
import { type Mount, mountsOf } from "../../model/mounts.ts";
import { needsOf } from "../../model/needs.ts";
import { mostInstancesOf } from "../../model/pool.ts";
import { isInProject } from "../../model/project.ts";

/** Whether its instances stay on their agents. An update then stops each before it starts it. */
export function staysInPlace(spec: RunSpec): boolean {
  return spec.rimrock.everyAgent || reserves(spec);
}

/** A failure of the network or of a machine must not start its program a second time. */
export function runsOnce({ rimrock }: RunSpec): boolean {
  return rimrock.restart === "no" || Boolean(rimrock.step);
}

/** A set without volumes reserves too, so that nobody takes a member's ports. */
export function reserves(spec: RunSpec): boolean {
  return isResident(spec) || spec.rimrock.set !== undefined;
}

/** How many healthy instances preemption must leave; undefined without a disruption budget. */
export function keepOf({ rimrock: { keep, set } }: RunSpec, count: number): number | undefined {
  return keep ?? (set && Math.max(0, count - 1));
}

export interface Bounds {
  /** The update stops no serving instance if that would leave fewer. */
  readonly minHealthy: number;
  readonly maxCapacity: number;
}

/** Marathon's arithmetic. The bounds differ by at least 1, or nothing could move. */
export function rollingBounds(
  spec: RunSpec,
  { count, isRollBack = false }: { readonly count: number; readonly isRollBack?: boolean },
): Bounds {
  const { minimumHealthCapacity, maximumOverCapacity } = schedulingOf(spec).upgrade;
  // In floating point, 100 × 0.07 is a little more than 7.
  const times = (factor: number) => Math.round(count * factor * 1e6) / 1e6;
  const asked = Math.ceil(times(minimumHealthCapacity));
  const most = Math.floor(times(1 + maximumOverCapacity));
  const isAttached =
    !isPod(spec) && spec.container?.volumes.some((it) => it.external?.shared === false);
  const stopsFirst = staysInPlace(spec) || isAttached || isSharedDatabase(spec);
  const maxCapacity = stopsFirst ? count : Math.max(most, asked + 1);
  const wanted = isRollBack || spec.rimrock.set !== undefined ? count : asked;
  return { minHealthy: Math.max(0, Math.min(wanted, maxCapacity - 1)), maxCapacity };
}

const SPREADING: ReadonlySet<string> = new Set(["UNIQUE", "MAX_PER", "GROUP_BY"]);

/**
 * Whether a drain replaces an instance without a gap, and loses nothing. The master decides by size
 * alone that another machine has room, so it may have no constraints but those that spread it.
 */
export function isMovable(spec: RunSpec, count: number): boolean {
  if (mayExit(spec) || runsOnce(spec) || isInProject(spec) || isAtMostOne(spec)) return false;
  const { constraints = [] } = needsOf(spec);
  return (
    constraints.every(({ field, operator }) => isHostname(field) && SPREADING.has(operator)) &&
    rollingBounds(spec, { count }).maxCapacity > count &&
    !mountsOf(spec).some(({ isWritable }) => isWritable) &&
    !needsOf(spec).parts.some(({ ports = [] }) => ports.some(Boolean))
  );
}

/** A second copy would open the same files, so no `upgradeStrategy` may start one. */
function isSharedDatabase(spec: RunSpec): boolean {
  return (
    mountsOf(spec).some(({ isWritable }) => isWritable) &&
    mostInstancesOf(spec) <= 1 &&
    isDatabase(spec)
  );
}

/** Whether it runs the image of a well-known database, or one that was built on it. */
export function isDatabase(spec: RunSpec): boolean {
  if (isPod(spec)) return false;
  // The variable alone proves nothing: a client often shares its database's env_file.
  const { PGDATA: chosen } = spec.env;
  const isChosen = (path: string): boolean =>
    typeof chosen === "string" &&
    chosen !== "" &&
    (isWithin(path, chosen) || isWithin(chosen, path));
  const isData = ({ path, isWritable }: Mount) =>
    isWritable && (DATABASE_MOUNT.test(path) || isChosen(path));
  if (spec.container?.docker && mountsOf(spec).some(isData)) return true;
  return [spec.container?.docker?.image ?? "", imageNameOf(spec)].some((it) =>
    DATABASE_IMAGE.test(it),
  );
}

/** An uploaded image is stored under its digest, and only a label has its name. */
export function imageNameOf({ labels, container }: App): string {
  const [, name] = /"name":"([^"]*)"/.exec(labels[IMAGE_LABEL] ?? "") ?? [];
  return name || (container?.docker?.image ?? "");
}

/** It has one instance, which an update stops before it starts the next. */
export function isAtMostOne(spec: RunSpec): boolean {
  const { minimumHealthCapacity, maximumOverCapacity } = schedulingOf(spec).upgrade;
  const isSingle = mostInstancesOf(spec) <= 1 && !spec.rimrock.everyAgent;
  return isSingle && minimumHealthCapacity + maximumOverCapacity === 0;
}

/** Whether an instance that is stopping must end before another starts in its place. */
export function forbidsOverlap(spec: RunSpec, wanted: number): boolean {
  // A suspended service may be scaled up again while its last instance is still stopping.
  const count = Math.max(1, wanted);
  return !staysInPlace(spec) && rollingBounds(spec, { count }).maxCapacity <= count;
}

/** Whether that also holds for an unreachable instance, which may still be running. */
export function waitsForUnreachable(spec: RunSpec, count: number): boolean {
  return schedulingOf(spec).unreachableStrategy === "disabled" && forbidsOverlap(spec, count);
}
