/**
 * The totals that all principals of a cluster share, and each principal's share of them.
 * docs/reference/totals.md lists them.
 *
 * A principal may hold two thirds of what the others leave, so the next one always finds room.
 * Only growth is checked: whatever is stored keeps working, and can always shrink.
 */

import { formatBytes, formatNumber } from "../std/readable.ts";

const MB = 1024 ** 2;

interface Total {
  /** In the plural, as messages and the docs name it. */
  readonly what: string;
  readonly total: number;
  readonly isSize?: true;
  /** How to make room. */
  readonly advice: string;
}

const DELETE_SERVICES =
  "Delete services that you no longer need; to list them, run: rimrock service list";
const END_RUNS = "Wait for runs to finish, or kill some; to list them, run: rimrock runs list";
const DELETE_JOBS = "Delete jobs that you no longer need; to list them, run: rimrock job list";
const END_JOB_RUNS =
  "Wait for job runs to finish, or kill some; to list the jobs, run: rimrock job list";
const REMOVE_FRAMEWORKS =
  "Tear down frameworks that you no longer need; to list them, run: rimrock framework list";
const END_TASKS = "Stop some tasks, and acknowledge pending status updates of tasks and operations";
const UNRESERVE = "Use fewer distinct reservation labels, or remove some reservations first";

const count = (what: string, total: number, advice: string): Total => ({ what, total, advice });
const size = (what: string, total: number, advice: string): Total => ({
  ...count(what, total, advice),
  isSize: true,
});

export const TOTALS = {
  services: count("services", 15_000, DELETE_SERVICES),
  groups: count("service groups", 15_000, "Delete empty groups: rimrock service delete GROUP"),
  serviceTasks: count("service instances", 30_000, "Scale services down: rimrock service scale"),
  serviceBytes: size(
    "service definitions",
    48 * MB,
    `Move large inline content into files that tasks fetch. ${DELETE_SERVICES}`,
  ),
  servicePorts: count(
    "service ports",
    15_000,
    'Choose a port below 10000, or set "portDefinitions": [] if the service needs no port',
  ),
  serviceRoles: count("roles of services", 1_500, "Use a team that another service already uses"),
  oldVersionBytes: size(
    "old versions of services",
    1_536 * MB,
    "The oldest versions are deleted automatically",
  ),
  deployments: count(
    "running deployments",
    150,
    "Wait for a deployment to finish, or force the change",
  ),
  jobs: count("jobs", 300_000, DELETE_JOBS),
  jobBytes: size("job definitions", 1_536 * MB, DELETE_JOBS),
  jobRoles: count("roles of jobs", 150, "Use a team that another job already uses"),
  jobRuns: count("active runs of jobs", 30_000, END_JOB_RUNS),
  scheduledRuns: count(
    "active runs of jobs, counted when a schedule starts a run",
    15_000,
    END_JOB_RUNS,
  ),
  jobRunBytes: size("input and constraints of active runs of jobs", 36 * MB, END_JOB_RUNS),
  runs: count("active runs", 15_000, END_RUNS),
  runTasks: count("tasks of active runs", 30_000, END_RUNS),
  runBytes: size("definitions of active runs", 384 * MB, END_RUNS),
  runRoles: count("roles of active runs", 150, "Use a team that another run already uses"),
  frameworks: count("frameworks", 4_500, REMOVE_FRAMEWORKS),
  frameworkRoles: count("roles of frameworks", 15_000, REMOVE_FRAMEWORKS),
  frameworkBytes: size("framework descriptions", 3 * MB, REMOVE_FRAMEWORKS),
  offerConstraints: size(
    "offer constraints",
    1.5 * MB,
    "Send fewer constraints, or filter offers in the framework",
  ),
  claims: count("claims", 6_000, "Claim only for the work that is next in each role"),
  claimBytes: size(
    "claims and disruption budgets",
    6 * MB,
    "Send fewer claims and budgets, or list fewer agents in them",
  ),
  tasks: count("tasks, executors and operations", 75_000, END_TASKS),
  taskBytes: size(
    "stored data of executors, operations, task groups and long statuses",
    9 * MB,
    END_TASKS,
  ),
  updateBytes: size("backlog of unacknowledged status updates", 24 * MB, END_TASKS),
  reservationBytes: size("reservations and volumes", 12 * MB, UNRESERVE),
  agentReservationBytes: size("reservations and volumes on one agent", 450 * 1024, UNRESERVE),
} as const satisfies Record<string, Total>;

export type TotalName = keyof typeof TOTALS;
export type Usage = { readonly [Name in TotalName]?: number };
/** Undefined: anonymous callers, who count as one principal. */
export type Holder = string | undefined;

export function shareOf(name: TotalName, heldByOthers = 0): number {
  return Math.max(0, Math.ceil(((TOTALS[name].total - heldByOthers) * 2) / 3));
}

export function formatTotal(name: TotalName, amount: number): string {
  return TOTALS[name].isSize ? formatBytes(amount) : formatNumber(amount);
}

export interface Growth {
  readonly holder: Holder;
  /** What the holder and all others have now. */
  readonly own: number;
  readonly others: number;
  readonly added: number;
}

/** The error message, without a full stop, if the growth exceeds the holder's share. */
export function overShare(name: TotalName, growth: Growth): string | undefined {
  const { holder, own, others, added } = growth;
  const share = shareOf(name, others);
  if (added <= 0 || own + added <= share) return undefined;
  const { what, total, advice } = TOTALS[name];
  const shown = (amount: number): string => formatTotal(name, amount);
  const who = holder === undefined ? "anonymous callers have" : `'${holder}' has`;
  return (
    `Limit reached for ${what}: ${who} ${shown(own)}, and ${shown(added)} more would exceed ` +
    `the per-user limit of ${shown(share)} (the cluster allows ${shown(total)} in total, and ` +
    `other users have ${shown(others)}). ${advice}`
  );
}

/** What each principal holds of one total. */
export class Tally {
  readonly #name: TotalName;
  readonly #amounts = new Map<Holder, number>();
  #sum = 0;

  constructor(name: TotalName) {
    this.#name = name;
  }

  get sum(): number {
    return this.#sum;
  }

  get holderCount(): number {
    return this.#amounts.size;
  }

  entries(): Iterable<readonly [Holder, number]> {
    return this.#amounts;
  }

  of(holder: Holder): number {
    return this.#amounts.get(holder) ?? 0;
  }

  add(holder: Holder, amount: number): void {
    const held = this.of(holder) + amount;
    if (held === 0) this.#amounts.delete(holder);
    else this.#amounts.set(holder, held);
    this.#sum += amount;
  }

  /** A principal above the largest share counts only with that share, or it would block all. */
  heldByOthers(holder: Holder, name: TotalName = this.#name): number {
    const largest = shareOf(name);
    if (this.#sum <= largest) return this.#sum - this.of(holder);
    let others = 0;
    for (const [each, held] of this.#amounts)
      if (each !== holder) others += Math.min(held, largest);
    return others;
  }

  /** `name` may be another total of the same things. */
  refusal(holder: Holder, added: number, name: TotalName = this.#name): string | undefined {
    if (added <= 0) return undefined;
    const others = this.heldByOthers(holder, name);
    return overShare(name, { holder, own: this.of(holder), others, added });
  }
}

/** The tallies of several totals. */
export class Holdings {
  readonly #tallies = new Map<TotalName, Tally>();

  tally(name: TotalName): Tally {
    let tally = this.#tallies.get(name);
    if (tally === undefined) {
      tally = new Tally(name);
      this.#tallies.set(name, tally);
    }
    return tally;
  }

  add(holder: Holder, usage: Usage, sign: 1 | -1): void {
    for (const [name, amount] of entriesOf(usage)) this.tally(name).add(holder, sign * amount);
  }

  refusal(holder: Holder, added: Usage): string | undefined {
    for (const [name, amount] of entriesOf(added)) {
      const refusal = this.tally(name).refusal(holder, amount);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /** Like `refusal`, for each principal of `growth`. */
  refusalOf(growth: Holdings): string | undefined {
    for (const [name, tally] of growth.#tallies) {
      for (const [holder, added] of tally.entries()) {
        const refusal = this.tally(name).refusal(holder, added);
        if (refusal !== undefined) return refusal;
      }
    }
    return undefined;
  }
}

function entriesOf(usage: Usage): readonly (readonly [TotalName, number])[] {
  // `Object.entries` forgets the type of the keys.
  return Object.entries(usage) as [TotalName, number][];
}
