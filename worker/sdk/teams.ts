/** Teams, which Mesos' APIs call roles. Every method rejects with a `SchedulerError` on failure. */

import { NOTICE_SECONDS_MAX } from "../protocol/limits.ts";
import type { ListedClaim } from "../protocol/records/claims.ts";
import type { Amounts } from "../protocol/records/records.ts";
import type { RunPerson } from "../protocol/runs/runs.ts";
import type * as master from "../protocol/v1/master.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import { checkRole } from "../resources/roles.ts";
import { formatResource, lastOf } from "../std/readable.ts";
import type { Allocation } from "./cluster.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import type { Runs } from "./runs.ts";
import {
  type TeamAmounts,
  type TeamNumbers,
  type TeamSettings,
  teamAmounts,
  teamNumbers,
  teamSettingRows,
} from "./views/team.ts";

export type { TeamSettings };

/** A team with its three numbers. Work that names no team belongs to the team `*`. */
export interface Team extends TeamNumbers {
  readonly name: string;
  readonly settings: TeamSettings;
}

/** A team with its people and waiting work, including those of its subteams. */
export interface TeamDetails extends Team {
  /** The people who have runs. */
  readonly people: readonly RunPerson[];
  /** In the order of the queue. */
  readonly waiting: readonly ListedClaim[];
}

/** Changes only the resources that it names. Null removes one amount, or all of them. */
type AmountChanges = Readonly<Record<string, number | null>> | null | undefined;

/** A setting that is left out stays as it is. Null restores the default. */
export interface TeamChanges {
  readonly weight?: number | null | undefined;
  readonly guarantee?: AmountChanges;
  readonly lends?: boolean | undefined;
  readonly limit?: AmountChanges;
  readonly personLimit?: AmountChanges;
  readonly priority?: number | null | undefined;
  readonly noticeSeconds?: number | null | undefined;
}

/** What `teams.set` would change. */
export interface TeamPlan {
  readonly name: string;
  /** The team has no work and no settings yet, so its name may be a typing error. */
  readonly isNew: boolean;
  /** The settings afterwards. */
  readonly settings: TeamSettings;
  /** The settings that change, as text. Empty if there is nothing to do. */
  readonly changes: readonly Readonly<Record<"setting" | "before" | "after", string>>[];
  /** The teams whose fair share moves. Null if that is unknown; a warning then says why. */
  readonly fairShares:
    | readonly {
        readonly team: string;
        readonly before: TeamAmounts;
        readonly after: TeamAmounts;
      }[]
    | null;
  readonly warnings: readonly string[];
}

/** Each part is one call to the master. The quota is first, as the likeliest to be refused. */
const PARTS = ["quota", "personLimit", "weight", "priority", "noticeSeconds"] as const;
const QUOTA = ["guarantee", "limit", "lends"] as const;
/** A plan compares values, because the texts are rounded. */
const ROWS = [
  ["Weight", "weight"],
  ["Guarantee", "guarantee", "lends"],
  ["Limit", "limit"],
  ["Limit per person", "personLimit"],
  ["Priority", "priority"],
  ["Preemptible", "noticeSeconds"],
] as const;
type Part = (typeof PARTS)[number];
type SetOptions = CallOptions & { readonly force?: boolean | undefined };

/** The part of `Operator` that this file needs. Importing that class would form a cycle. */
interface Operator {
  readonly runs: Runs;
  readonly allocation: Allocation;
  ask(call: master.Call, options: CallOptions): Promise<master.Response>;
  change(call: master.Call, options: CallOptions): Promise<void>;
}

/** `operator.teams`: what each team uses and waits for, its fair share, and its settings. */
export class Teams {
  readonly #operator: Operator;

  constructor(operator: Operator) {
    this.#operator = operator;
  }

  /** Lists the teams that have work or settings, by name. */
  async list(options: CallOptions = {}): Promise<readonly Team[]> {
    const { get_roles } = await this.#operator.ask({ type: "GET_ROLES" }, options);
    return (get_roles?.roles ?? []).map(teamOf);
  }

  /** Returns a team with its people and waiting work. Rejects with NOT_FOUND if `list` lacks it. */
  async get(name: string, options: CallOptions = {}): Promise<TeamDetails> {
    checkName(name);
    const [teams, { people }, { claims }] = await Promise.all([
      this.list(options),
      this.#operator.runs.people(options),
      this.#operator.allocation.claims({ role: name, ...options }),
    ]);
    const team = teams.find((it) => it.name === name);
    if (!team) {
      const others =
        lastOf(
          teams.map((it) => it.name),
          10,
        ) || "none";
      throw new SchedulerError(
        "NOT_FOUND",
        `team ${name} has no work or settings; teams: ${others}`,
      );
    }
    const own = people.filter(({ role }) => `${role}/`.startsWith(`${name}/`));
    return { ...team, people: own, waiting: claims };
  }

  /** Checks the changes, and returns what they would do. It changes nothing. */
  async plan(name: string, changes: TeamChanges, options: CallOptions = {}): Promise<TeamPlan> {
    return (await this.#prepare(name, changes, options)).plan;
  }

  /**
   * Applies all of the changes, and returns their plan. If the master refuses one, the earlier ones
   * are undone. `force` accepts a guarantee that the cluster cannot meet, or a limit below the use.
   */
  async set(name: string, changes: TeamChanges, options: SetOptions = {}): Promise<TeamPlan> {
    const { plan, before } = await this.#prepare(name, changes, options);
    const done: Part[] = [];
    try {
      for (const part of PARTS) {
        if (!differs(part === "quota" ? QUOTA : [part], before, plan.settings)) continue;
        await this.#send(name, part, plan.settings, options);
        done.push(part);
      }
    } catch (error) {
      for (const part of done)
        await this.#send(name, part, before, { force: true }).catch((cause) => {
          const message = `team ${name} was changed only in part: ${String(error)}`;
          throw new SchedulerError("REFUSED", message, { cause });
        });
      throw error;
    }
    return plan;
  }

  async #prepare(
    name: string,
    asked: TeamChanges,
    { signal }: CallOptions,
  ): Promise<{ readonly plan: TeamPlan; readonly before: TeamSettings }> {
    checkName(name);
    const teams = await this.list({ signal });
    const known = teams.find((it) => it.name === name);
    const before = (known ?? teamOf({ name, weight: 1 })).settings;
    const settings = changed(before, asked);
    const problem = problemOf(name, settings);
    if (problem) reject(problem);
    const parent = teams.find(
      (it) => name.startsWith(`${it.name}/`) && it.settings.noticeSeconds !== null,
    );
    if (parent && asked.noticeSeconds === null)
      reject(`team ${name} is preemptible because ${parent.name} is; change that team`);
    const changes = ROWS.filter(([, ...keys]) => differs(keys, before, settings)).map(
      ([setting]) => {
        const text = teamSettingRows[setting];
        return { setting, before: text(before), after: text(settings) };
      },
    );
    const forecast = await this.#forecast(name, settings, { signal });
    return { before, plan: { name, isNew: !known, settings, changes, ...forecast } };
  }

  async #forecast(
    role: string,
    { weight, priority, guarantee: guarantees, limit: limits }: TeamSettings,
    options: CallOptions,
  ): Promise<Pick<TeamPlan, "fairShares" | "warnings">> {
    const unknown = (why: string): Pick<TeamPlan, "fairShares" | "warnings"> => ({
      fairShares: null,
      warnings: [`The new fair shares are unknown: ${why}`],
    });
    const quotas = role.includes("/") ? [] : [{ role, guarantees, limits }];
    const trial = { quotas, weights: [{ role, weight }], priorities: [{ role, priority }] };
    try {
      const { roles = [] } = await this.#operator.allocation.whatIf(trial, options);
      if (roles.some(({ after }) => !after.team))
        return unknown("the control plane is too old to compute them. Upgrade it.");
      const fairShares = roles.map(({ role: team, before, after }) => ({
        team,
        before: teamAmounts(before.team?.fair_share),
        after: teamAmounts(after.team?.fair_share),
      }));
      return { fairShares: fairShares.filter((it) => !isSame(it.before, it.after)), warnings: [] };
    } catch (error) {
      if (!SchedulerError.is(error) || !/^TRIAL_/.test(error.serverCode ?? "")) throw error;
      return unknown(error.serverMessage ?? error.message);
    }
  }

  #send(role: string, part: Part, to: TeamSettings, { force, signal }: SetOptions): Promise<void> {
    const [operator, options] = [this.#operator, { signal }];
    const { allocation } = operator;
    const [guarantees, limits] = [scalarsOf(to.guarantee), scalarsOf(to.limit)];
    const quota_configs = [{ role, guarantees, limits, rimrock_lend: to.lends }];
    const update_weights = { weight_infos: [{ role, weight: to.weight }] };
    const notice = to.noticeSeconds === null ? {} : { notice_seconds: to.noticeSeconds };
    const calls: Record<Part, () => Promise<void>> = {
      quota: () =>
        operator.change({ type: "UPDATE_QUOTA", update_quota: { force, quota_configs } }, options),
      personLimit: () => allocation.setPersonLimit(role, to.personLimit, options),
      weight: () => operator.change({ type: "UPDATE_WEIGHTS", update_weights }, options),
      priority: () => allocation.setPriorities([{ role, priority: to.priority }], options),
      noticeSeconds: () => allocation.setPreemptible([{ role, ...notice }], options),
    };
    return calls[part]();
  }
}

/** A master of 0.3.0 lacks `team`, and its `due` also counts fleets that are closed to the team. */
export function teamOf({ name, weight, rimrock: it }: mesos.Role): Team {
  const fairShare = it?.due_share === undefined ? null : teamAmounts(it.due);
  const older = { uses: teamAmounts(it?.consumed), fairShare, waitsFor: null };
  const settings: TeamSettings = {
    weight,
    guarantee: it?.guarantees ?? {},
    lends: it?.lends ?? false,
    limit: it?.limits ?? {},
    personLimit: it?.person_limit ?? {},
    priority: it?.priority ?? 0,
    noticeSeconds: it?.notice_seconds ?? null,
  };
  return { name, ...(it?.team ? teamNumbers(it.team) : older), settings };
}

function reject(message: string): never {
  throw new SchedulerError("INVALID_CALL", message);
}

function checkName(name: string): void {
  const problem = checkRole(name);
  if (problem) reject(`the team name "${name}" ${problem}`);
}

function changed(before: TeamSettings, changes: TeamChanges): TeamSettings {
  const { weight, priority, noticeSeconds, lends } = changes;
  const guarantee = merged(before.guarantee, changes.guarantee, { keepsZero: false });
  return {
    weight: weight === undefined ? before.weight : (weight ?? 1),
    guarantee,
    lends: lends ?? (before.lends && Object.keys(guarantee).length > 0),
    limit: merged(before.limit, changes.limit, { keepsZero: true }),
    personLimit: merged(before.personLimit, changes.personLimit, { keepsZero: true }),
    priority: priority === undefined ? before.priority : (priority ?? 0),
    noticeSeconds: noticeSeconds === undefined ? before.noticeSeconds : noticeSeconds,
  };
}

function merged(before: Amounts, changes: AmountChanges, rule: { keepsZero: boolean }): Amounts {
  const entries = changes === null ? [] : Object.entries({ ...before, ...changes });
  const isKept = (it: [string, number | null]): it is [string, number] =>
    it[1] !== null && (rule.keepsZero || it[1] !== 0);
  return Object.fromEntries(entries.filter(isKept).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The master checks these too, but in Mesos' words, and only after earlier parts have changed. */
function problemOf(name: string, settings: TeamSettings): string | undefined {
  const { weight, guarantee, lends, limit, personLimit, priority } = settings;
  const notice = settings.noticeSeconds ?? 0;
  if (!(weight > 0 && weight < Infinity)) return `the weight must be above 0, not ${weight}`;
  if (!Number.isInteger(priority)) return `the priority must be a whole number, not ${priority}`;
  if (!(notice >= 0 && notice <= NOTICE_SECONDS_MAX)) return "the notice must be from 0s to 24h";
  for (const [kind, amount] of [guarantee, limit, personLimit].flatMap(Object.entries<number>))
    if (!(amount >= 0 && amount < Infinity)) return `${kind} must be 0 or more, not ${amount}`;
  if (name.includes("/") && Object.keys({ ...guarantee, ...limit }).length > 0)
    return `subteam ${name} cannot have a guarantee or limit; set it for ${name.split("/")[0]}`;
  if (lends && Object.keys(guarantee).length === 0) return `team ${name} has no guarantee to lend`;
  const [kind, amount] = Object.entries(guarantee).find(([it, n]) => n > (limit[it] ?? n)) ?? [];
  if (kind === undefined) return undefined;
  const [least, most] = [formatResource(kind, amount), formatResource(kind, limit[kind])];
  return `the guarantee of ${least} exceeds the limit of ${most}; change one of them`;
}

function differs(keys: readonly (keyof TeamSettings)[], a: TeamSettings, b: TeamSettings): boolean {
  return keys.some((key) => !isSame(a[key], b[key]));
}

/** The master and `merged` both sort amounts by name. */
function isSame(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function scalarsOf(amounts: Amounts): Record<string, mesos.ValueScalar> {
  return Object.fromEntries(Object.entries(amounts).map(([kind, value]) => [kind, { value }]));
}
