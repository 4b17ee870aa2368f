/** Parses a trial: resolves names, reads amounts, and refuses trials that are too large. */

import type { CallError } from "../../../../api/master-errors.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import type { Quantities } from "../../../../resources/resource.ts";
import { ANY_ROLE, checkRole } from "../../../../resources/roles.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import { readClaim } from "../../../request/validate.ts";
import type { AgentRow, FrameworkRow } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";
import { agentNamed, frameworkNamed, type Steps, shapeOf } from "../names.ts";
import { mayAskAbout } from "../why/hidden.ts";
import type { ServiceWish } from "./forecast.ts";

export interface TasksWish {
  readonly text: string;
  readonly shape: Quantities;
  readonly count: number;
  readonly role: string;
  /** Undefined stands for a new framework that wants only these tasks. */
  readonly framework: FrameworkRow | undefined;
}

/** A gang: all its instances start together. */
export interface ClaimWish extends Omit<TasksWish, "framework"> {
  readonly perAgent: number | undefined;
}

export interface Trial {
  readonly quotas: readonly rimrock.WhatIfQuota[];
  readonly weights: NonNullable<rimrock.WhatIf["weights"]>;
  readonly priorities: readonly rimrock.RolePriority[];
  readonly agents: readonly { readonly like: AgentRow; readonly count: number }[];
  readonly tasks: readonly TasksWish[];
  readonly claims: readonly ClaimWish[];
  readonly services: readonly ServiceWish[];
  readonly gone: readonly AgentRow[];
  readonly drained: readonly AgentRow[];
}

/** A trial runs and is undone within one turn, which blocks all other calls. */
const AGENTS_MOST = 200;
const TASKS_MOST = 500;
const CHANGES_MOST = 100;
/** Placing tasks takes up to ten times as long as the other trials. */
const ROWS_MOST = { withTasks: 20_000, without: 40_000 };
/** Changing a quota, weight or priority can rescind every outstanding offer. */
const OFFERS_MOST = 1_000;

/** Yields where the reader may pause. */
export function* trialOf(
  state: MasterState,
  asked: rimrock.WhatIf,
  seen: MasterState,
): Steps<Trial> {
  const tooLarge = tooLargeFor(state, asked);
  if (tooLarge !== undefined) return err(tooLarge);
  const agents: Trial["agents"][number][] = [];
  for (const { like, count = 1 } of asked.agents ?? []) {
    const agent = agentNamed(state, like);
    if (!agent.ok) return agent;
    agents.push({ like: agent.value, count });
  }
  const gone = agentsNamed(state, asked.gone ?? []);
  if (!gone.ok) return gone;
  const drained = agentsNamed(state, asked.drained ?? []);
  if (!drained.ok) return drained;
  const tasks: TasksWish[] = [];
  for (const wish of asked.tasks ?? []) {
    const parsed = yield* tasksOf(seen, wish);
    if (!parsed.ok) return parsed;
    tasks.push(parsed.value);
  }
  const claims: ClaimWish[] = [];
  for (const { per_agent: perAgent, ...wish } of asked.claims ?? []) {
    const parsed = yield* tasksOf(seen, wish);
    if (!parsed.ok) return parsed;
    claims.push({ ...parsed.value, perAgent });
  }
  const { quotas = [], weights = [], priorities = [] } = asked;
  if (
    ![...quotas, ...weights, ...priorities, ...tasks, ...claims].every(({ role }) =>
      mayAskAbout(seen, role),
    )
  ) {
    return err({ code: "NOT_AUTHORIZED", action: "VIEW_ROLE" });
  }
  const services = servicesOf(seen, asked);
  if (!services.ok) return services;
  const trial = { quotas, weights, priorities, agents, tasks, claims, services: services.value };
  return ok({ ...trial, gone: gone.value, drained: drained.value });
}

function servicesOf(
  seen: MasterState,
  { services = [] }: rimrock.WhatIf,
): Result<readonly ServiceWish[], CallError> {
  const wishes: ServiceWish[] = [];
  for (const wish of services) {
    const { role, reclaims, reserves } = wish.claim;
    const [problem, claim] = [checkRole(role), readClaim(wish.claim)];
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (!mayAskAbout(seen, role)) return err({ code: "NOT_AUTHORIZED", action: "VIEW_ROLE" });
    if (!claim.ok) return err({ code: "TRIAL_CLAIM_INVALID", problem: claim.error });
    const terms = { ...(reclaims && { reclaims }), ...(reserves && { reserves }) };
    wishes.push({ ...wish, claim: { ...claim.value, ...terms } });
  }
  return ok(wishes);
}

function agentsNamed(
  state: MasterState,
  names: readonly string[],
): Result<readonly AgentRow[], CallError> {
  const agents: AgentRow[] = [];
  for (const name of names) {
    const agent = agentNamed(state, name);
    if (!agent.ok) return agent;
    if (!agents.includes(agent.value)) agents.push(agent.value);
  }
  return ok(agents);
}

function* tasksOf(
  state: MasterState,
  { resources: text, count = 1, role, framework: name }: rimrock.WhatIfTasks,
): Steps<TasksWish> {
  const shape = shapeOf(text);
  if (!shape.ok) return shape;
  const framework = name === undefined ? undefined : yield* frameworkNamed(state, name);
  if (framework !== undefined && !framework.ok) return framework;
  const wished = role ?? framework?.value.roles[0] ?? ANY_ROLE;
  const problem = checkRole(wished);
  if (problem !== undefined) return err({ code: "ROLE_INVALID", role: wished, problem });
  const row = framework?.value;
  if (row !== undefined && row.connection.state !== "CONNECTED") {
    return err({ code: "TRIAL_FRAMEWORK_AWAY", frameworkId: row.id });
  }
  if (row !== undefined && !row.roles.includes(wished)) {
    return err({ code: "TRIAL_ROLE_NOT_SUBSCRIBED", frameworkId: row.id, role: wished });
  }
  return ok({ text, shape: shape.value, count, role: wished, framework: row });
}

function tooLargeFor({ tables }: MasterState, asked: rimrock.WhatIf): CallError | undefined {
  const { quotas = [], weights = [], priorities = [], gone = [], drained = [] } = asked;
  const { agents = [], tasks = [], claims = [], services = [] } = asked;
  const setsRoles = quotas.length + weights.length + priorities.length > 0;
  const counts = [
    ["agents", sumOf(agents), AGENTS_MOST],
    ["tasks", sumOf(tasks), TASKS_MOST],
    [
      "changes",
      [quotas, weights, priorities, gone, drained, agents, tasks, claims, services].reduce(
        (sum, { length }) => sum + length,
        0,
      ),
      CHANGES_MOST,
    ],
    [
      "rows",
      tables.agent.size + tables.task.size + tables.offer.size + tables.executor.size,
      tasks.length + claims.length > 0 ? ROWS_MOST.withTasks : ROWS_MOST.without,
    ],
    ["offers", setsRoles ? tables.offer.size : 0, OFFERS_MOST],
  ] as const;
  for (const [what, count, most] of counts) {
    if (count > most) return { code: "TRIAL_TOO_LARGE", what, count, most };
  }
  const [, , [, changes]] = counts;
  return changes === 0 ? { code: "TRIAL_EMPTY" } : undefined;
}

function sumOf(items: readonly { readonly count?: number }[]): number {
  return items.reduce((sum, { count = 1 }) => sum + count, 0);
}
