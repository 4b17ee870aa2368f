/** Who has how much of one resource, what is borrowed, and who made room for whom. */
import { jobOf } from "../../protocol/jobs/framework.ts";
import type { PreemptionRecord } from "../../protocol/records/claims.ts";
import type { ClusterEvent } from "../../protocol/records/events.ts";
import type { TaskRecord, Time } from "../../protocol/records/records.ts";
import { runOf } from "../../protocol/run-tasks.ts";
import { serviceOf } from "../../protocol/services/framework.ts";
import { SPARE_NAME } from "../../resources/spare.ts";
import { type RoleNode, roleShareText } from "./roles.ts";

/** A top-level role's part of one resource. Only those roles have a quota. */
export interface RoleShare {
  readonly role: string;
  readonly allocated: number;
  /** Spare CPUs count toward its share, but toward no quota. */
  readonly spare: number;
  /** Of the whole cluster, whatever the resource. */
  readonly shareText: string;
  readonly guarantee: number | undefined;
  readonly limit: number | undefined;
  /** Its fair share now, and its average part of the cluster if there is a half-life. */
  readonly due?: number | undefined;
  readonly past?: number | undefined;
  /** The part of `allocated` that belongs to the unused guarantees of other roles. */
  readonly borrowed: number;
  /** The part of its guarantee that other roles are using. */
  readonly lent: number;
}

export interface Capacity {
  readonly total: number;
  /** Not allocated, on active agents. */
  readonly free: number;
}

const sum = (values: readonly number[]): number => values.reduce((all, each) => all + each, 0);

/**
 * The largest first. The master does not record who borrows from whom: what the free resources
 * lack to meet all guarantees is borrowed, and is divided in proportion.
 */
export function sharesOf(
  nodes: readonly RoleNode[],
  resource: string,
  capacity: Capacity,
): readonly RoleShare[] {
  const accounts = nodes
    .filter(({ depth }) => depth === 0)
    .map((node) => {
      const { name, held, quota, rimrock } = node;
      const spare = resource === "cpus" ? (held[SPARE_NAME] ?? 0) : 0;
      const standing = { spare, shareText: roleShareText(node), ...fairOf(nodes, name, resource) };
      const allocated = held[resource] ?? 0;
      // A reservation counts toward the guarantee, used or not.
      const consumed = Math.max(allocated, quota.consumed[resource] ?? 0);
      const [guarantee, limit] = [quota.guarantee[resource], quota.limit[resource]];
      const unmet = Math.max((guarantee ?? 0) - consumed, 0);
      const excess = Math.max(consumed - (guarantee ?? 0), 0);
      return {
        share: { role: name, allocated, guarantee, limit, ...standing },
        consumed,
        unmet,
        lendable: rimrock.lends ? unmet : 0,
        reclaimable: Math.min(excess, preemptibleOf(nodes, name, resource)),
      };
    });
  const total = (field: "consumed" | "unmet" | "lendable" | "reclaimable"): number =>
    sum(accounts.map((account) => account[field]));
  const free = Math.max(Math.min(capacity.free, capacity.total - total("consumed")), 0);
  const [lendable, reclaimable] = [total("lendable"), total("reclaimable")];
  const borrowed = Math.max(Math.min(total("unmet") - free, lendable, reclaimable), 0);
  const part = (own: number, all: number): number =>
    all && Math.round((1_000 * borrowed * own) / all) / 1_000;
  return accounts
    .map((account) => ({
      ...account.share,
      borrowed: part(account.reclaimable, reclaimable),
      lent: part(account.lendable, lendable),
    }))
    .filter(
      (it) =>
        it.allocated || it.spare || it.guarantee || it.due || it.past || it.limit !== undefined,
    )
    .sort((a, b) => b.allocated + b.spare - a.allocated - a.spare);
}

/** The master may list only a role's subroles. With a half-life, it lists the role too. */
function fairOf(
  nodes: readonly RoleNode[],
  top: string,
  resource: string,
): Pick<RoleShare, "due" | "past"> {
  const own = nodes.filter(({ name, rimrock }) => `${name}/`.startsWith(`${top}/`) && rimrock.due);
  const topmost = own.filter(({ name }) => !own.some((it) => name.startsWith(`${it.name}/`)));
  const due = sum(topmost.map(({ rimrock }) => rimrock.due?.[resource] ?? 0));
  const { past_share, past_gpu_share } = nodes.find(({ name }) => name === top)?.rimrock ?? {};
  return { due: due || undefined, past: resource === "gpus" ? past_gpu_share : past_share };
}

/** Subroles inherit the notice, so only the topmost preemptible roles count. */
function preemptibleOf(nodes: readonly RoleNode[], top: string, resource: string): number {
  const own = nodes.filter(
    ({ name, rimrock }) => `${name}/`.startsWith(`${top}/`) && rimrock.notice_seconds !== undefined,
  );
  const topmost = own.filter(({ name }) => !own.some((it) => name.startsWith(`${it.name}/`)));
  return sum(topmost.map(({ held }) => held[resource] ?? 0));
}

/** The tasks of one workload that made room for one claim. */
export interface Preemption extends PreemptionRecord {
  readonly key: string;
  /** Of the latest, like `task`. */
  readonly time: Time;
  readonly task: TaskRecord;
  readonly work: string;
  readonly count: number;
}

/** Takes and returns the newest first. */
export function groupPreemptions(events: readonly ClusterEvent[]): readonly Preemption[] {
  const groups = new Map<string, Preemption>();
  for (const event of events) {
    if (!("task" in event) || !event.preemption) continue;
    const { time, task, preemption } = event;
    const { claim, ground } = preemption;
    const work = workOf(task);
    const cause = claim ? [claim.framework.id, claim.id, claim.since] : time.slice(0, 16);
    const key = JSON.stringify([work, task.role, ground, cause]);
    const group = groups.get(key) ?? { ...preemption, key, time, task, work, count: 0 };
    groups.set(key, { ...group, count: group.count + 1 });
  }
  return [...groups.values()];
}

/** Named as claims are. */
function workOf(task: TaskRecord): string {
  const [service, job, run] = [serviceOf(task), jobOf(task)?.name, runOf(task)];
  if (service !== undefined) return `service ${service}`;
  if (job !== undefined) return `job ${job}`;
  return run === undefined ? `framework ${task.framework.name}` : `run ${run}`;
}
