/**
 * The cluster's resources, and the shares of roles and frameworks. Users choose these
 * labels, so each has a bound, and `omitted` counts the rest.
 */

import { type Exposition, type Family, gauge, type Labels } from "../../api/metrics/exposition.ts";
import { resourceUnit, USUAL_RESOURCES } from "../../api/metrics/translation.ts";
import { frameworkInfo } from "../../core/facts/framework.ts";
import type { TaskTally } from "../../core/metrics/frameworks.ts";
import { ScalarSums } from "../../core/metrics/gauges.ts";
import { dominantShare, largest, ROOT, type RoleSums } from "../../core/metrics/roles.ts";
import { TEAM_KINDS, type TeamReport } from "../../core/share/report.ts";
import type { FrameworkRow } from "../../core/state/rows.ts";
import type { Quantities } from "../../resources/resource.ts";
import { SPARE_NAME } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import type { Rates } from "../records/usage/tally.ts";
import { LIVE_STATES, stateLabel } from "./cluster-series.ts";

export const omitted = gauge(
  "scrape_omitted",
  "Objects whose metrics this scrape omits because there are too many, by kind.",
);
const capacity = gauge("resource_capacity", "Total resources of all registered agents.");
const allocated = gauge("resource_allocated", "Resources allocated to tasks and executors.");
const offered = gauge("resource_offered", "Resources in outstanding offers to frameworks.");
const unavailable = gauge(
  "resource_unavailable",
  "Unused resources of agents that are out of service.",
);
const roleShare = gauge(
  "role_dominant_share_ratio",
  "The role's dominant share: its largest fraction of any one cluster resource.",
);
const roleAllocated = gauge(
  "role_resource_allocated",
  "Resources allocated to the role's tasks and executors.",
);
const roleOffered = gauge("role_resource_offered", "Resources in outstanding offers to the role.");
const consumed = gauge("role_quota_consumed", "Resources that count against the role's quota.");
const guarantee = gauge("role_quota_guarantee", "Resources guaranteed to the role by its quota.");
const limit = gauge("role_quota_limit", "The role's quota limit for each resource.");
const teamNumbers = [
  ["use", gauge("team_uses", "What the team's tasks are allocated, and what is reserved for it.")],
  ["fairShare", gauge("team_fair_share", "The team's part of the machines that it may use.")],
  ["waitsFor", gauge("team_waits_for", "What the team's waiting work needs.")],
] as const;
const frameworkShare = gauge(
  "framework_dominant_share_ratio",
  "Combined dominant share (largest fraction of any one resource) of frameworks with this name.",
);
const frameworkTasks = gauge("framework_tasks", "Active tasks of frameworks with this name.");
const disconnected = gauge(
  "framework_disconnected",
  "Number of disconnected frameworks with this name.",
);

const KINDS_MAX = 16;

/** Thousandths of a kind of resource. Undefined: it gets no series. */
type AmountOf = (kind: string) => number | undefined;

export function* addResourceSeries(
  into: Exposition,
  sums: RoleSums,
  outOfService: Rates,
  reports: ReadonlyMap<string, TeamReport>,
): Generator<undefined, void> {
  const roles = sums.roles();
  const root = defined(roles.get(ROOT), "every caller sees the root");
  const present = [...sums.total.entries()].map(([kind]) => kind).sort();
  if (root.held.shown(SPARE_NAME) + sums.total.shown(SPARE_NAME) > 0) present.unshift(SPARE_NAME);
  const allKinds = [...new Set([...USUAL_RESOURCES, ...present])];
  const kinds = allKinds.slice(0, KINDS_MAX);
  const add = (family: Family, amountOf: AmountOf, labels: Labels = {}): void => {
    for (const kind of kinds) {
      const [amount, unit] = [amountOf(kind), resourceUnit(kind)];
      if (amount !== undefined)
        into.add(family, amount / 1_000 / unit.divisor, { ...labels, ...unit.labels });
    }
  };
  add(capacity, (kind) => sums.total.shown(kind));
  add(allocated, (kind) => root.held.shown(kind) - root.offered.shown(kind));
  add(offered, (kind) => root.offered.shown(kind));
  const unused = new Map(outOfService);
  add(unavailable, (kind) => unused.get(`unavailable:${kind}`) ?? 0);

  const quotas = new Map(sums.quotas().map(({ name, quota }) => [name, quota]));
  const ranked = [...roles]
    .filter(([name]) => name !== ROOT)
    .map(([name, amounts]) => {
      const quota = quotas.get(name);
      // Roles with a quota rank first, because alerts depend on them.
      return { name, amounts, quota, share: dominantShare(amounts, sums.total) + (quota ? 1 : 0) };
    });
  const shown = largest(ranked);
  for (const { name: role, amounts, quota } of shown) {
    yield;
    into.add(roleShare, dominantShare(amounts, sums.total), { role });
    add(roleAllocated, (kind) => amounts.held.shown(kind) - amounts.offered.shown(kind), { role });
    add(roleOffered, (kind) => amounts.offered.shown(kind), { role });
    for (const [number, family] of teamNumbers) {
      const own = reports.get(role)?.[number];
      add(family, (it) => (TEAM_KINDS.includes(it) ? (own?.[it] ?? 0) : undefined), { team: role });
    }
    if (quota === undefined) continue;
    add(consumed, (kind) => amounts.consumed.of(kind), { role });
    add(guarantee, listedIn(quota.guarantees), { role });
    add(limit, listedIn(quota.limits), { role });
  }
  into.add(omitted, allKinds.length - kinds.length, { kind: "resources" });
  into.add(omitted, ranked.length - shown.length, { kind: "roles" });
}

function listedIn(quantities: Quantities): AmountOf {
  return (kind) => (Object.hasOwn(quantities, kind) ? quantities[kind] : undefined);
}

/** Frameworks go by name: with ids, every short-lived one would leave new series behind. */
export function* addFrameworkSeries(
  into: Exposition,
  frameworks: readonly FrameworkRow[],
  { sums, tally }: { readonly sums: RoleSums; readonly tally: TaskTally },
): Generator<undefined, void> {
  const named = new Map<string, { readonly rows: FrameworkRow[]; readonly held: ScalarSums }>();
  yield* eachInSteps(frameworks, (row) => {
    const { name } = frameworkInfo(row);
    const group = named.get(name) ?? { rows: [], held: new ScalarSums() };
    named.set(name, group);
    group.rows.push(row);
    group.held.addAll(sums.heldBy(row.id));
  });
  const shown = largest(
    [...named].map(([name, group]) => ({
      name,
      ...group,
      share: dominantShare(group, sums.total),
    })),
  );
  for (const { name: framework, rows, share } of shown) {
    into.add(frameworkShare, share, { framework });
    for (const row of rows) {
      yield;
      const counts = tally.countsOf(row);
      into.add(disconnected, row.connection.state === "CONNECTED" ? 0 : 1, { framework });
      for (const state of LIVE_STATES)
        into.add(frameworkTasks, counts.get(state) ?? 0, { framework, state: stateLabel(state) });
    }
  }
  into.add(omitted, named.size - shown.length, { kind: "frameworks" });
}
