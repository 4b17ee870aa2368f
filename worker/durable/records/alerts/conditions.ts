/** The problems for which the master itself sends alerts. */

import { isPolicyName } from "../../../core/allocator/policies/index.ts";
import { frameworkRecord } from "../../../core/records/framework.ts";
import { hookRecord } from "../../../core/records/hook.ts";
import { needsWarning } from "../../../core/records/token.ts";
import type { MasterState } from "../../../core/state/state.ts";
import { warningText } from "../../../protocol/cloudflare/free-plan.ts";
import { DISK_FULL_TEXT, POLICY_MISSING } from "../../../protocol/records/alerts.ts";
import type { EventBody } from "../../../protocol/records/events.ts";
import { type ProblemName, sentenceOf } from "../../../protocol/records/problems.ts";
import type { FollowedTurn } from "../follower.ts";
import type { FullDisks } from "../full-disks.ts";
import type { HistoryOutbox } from "../history/outbox.ts";
import type { HookDeliveries } from "../hook-deliveries.ts";
import type { LimitWatch } from "../limit-watch.ts";
import type { Condition } from "./condition.ts";
import { fleetConditions } from "./fleets.ts";
import { frameworkConditions } from "./frameworks.ts";

const HOOK_FAILING_MS = 300_000;
/** Every team sees the alert, so it omits the database's own message. */
const HISTORY_TEXT = "The control plane's log has the database's error";

export interface Sources {
  readonly state: MasterState;
  readonly hooks: HookDeliveries;
  readonly history: HistoryOutbox | undefined;
  readonly fullDisks: FullDisks;
  readonly freePlan: LimitWatch | undefined;
}

/** `open`: those that have been announced. */
export function* conditionsOf(
  sources: Sources,
  turn: FollowedTurn,
  open: readonly Condition[],
): Iterable<Condition> {
  yield* frameworkConditions(sources.state, turn, open);
  yield* masterConditions(sources);
  yield* hookConditions(sources);
  yield* fleetConditions(sources.state, turn.stamped.nowMs, open);
  yield* tokenConditions(sources, turn, open);
}

/** Then a turn that was not reviewed may have begun a condition. */
export function mayHaveConditions({
  state,
  hooks,
  history,
  fullDisks,
  freePlan,
}: Sources): boolean {
  if (state.tables.fleet.size > 0) return true;
  if (fullDisks.objects.length > 0 || freePlan?.warning) return true;
  return history?.trouble !== undefined || hooks.feeds.some(({ progress }) => progress.failure);
}

function* masterConditions({ state, history, fullDisks, freePlan }: Sources): Iterable<Condition> {
  const condition = (kind: Extract<ProblemName, `master.${string}`>, why: string): Condition => {
    const message = `${sentenceOf(kind, {})}. ${why}`;
    return {
      key: kind,
      kind,
      dueMs: 0,
      event: { type: "master.degraded", problem: kind, message },
    };
  };
  if (!isPolicyName(state.tables.cluster.get("cluster")?.policy ?? "drf"))
    yield condition("master.policy", POLICY_MISSING);
  if (fullDisks.objects.length > 0) yield condition("master.disk", DISK_FULL_TEXT);
  if (history?.lastingTrouble) yield condition("master.history", HISTORY_TEXT);
  if (freePlan?.warning) {
    const { item, percent, untilMs } = freePlan.warning;
    yield { ...condition("master.limit", warningText(item, percent)), untilMs };
  }
}

function* hookConditions({ hooks }: Sources): Iterable<Condition> {
  for (const { row, progress } of hooks.feeds) {
    const { failure } = progress;
    if (!failure && !row.disabled && !row.isExpiring) continue;
    const [key, hook] = [`hook ${row.name}`, hookRecord(row)];
    if (failure && !row.disabled) {
      const message = `${sentenceOf("hook.failing", { name: row.name })}: ${failure.problem}`;
      const dueMs = Date.parse(failure.since) + HOOK_FAILING_MS;
      yield { key, kind: "hook.failing", dueMs, event: { type: "hook.failing", hook, message } };
    } else {
      const kind = row.disabled ? "hook.disabled" : "hook.expiring";
      yield { key, kind, dueMs: 0, event: { type: kind, hook }, isSentByCore: true };
    }
  }
}

/** A cluster may have a token for each agent, so this reads only those with an alert. */
function* tokenConditions(
  { state }: Sources,
  turn: FollowedTurn,
  open: readonly Condition[],
): Iterable<Condition> {
  for (const event of [...open.map((it) => it.event), ...turn.events]) {
    if (event.type !== "token.expiring") continue;
    const row = state.tables.credential.get(event.token.id);
    if (!row || !needsWarning(row, turn.stamped.nowMs)) continue;
    const key = `token ${row.id}`;
    yield { key, kind: event.type, dueMs: 0, untilMs: row.expiresMs, event, isSentByCore: true };
  }
}

/** The event that ends the alert of a condition that no longer holds. */
export function endOf({ state: { tables } }: Sources, { kind, event }: Condition): EventBody {
  if ("token" in event) return { type: "token.resolved", token: event.token };
  if ("hook" in event) {
    const row = tables.hook.get(event.hook.name);
    return { type: "hook.resolved", hook: row ? hookRecord(row) : event.hook };
  }
  if (!("framework" in event)) {
    const message = `Resolved: ${"message" in event && event.message?.replace(/\. .*/s, "")}`;
    if ("fleet" in event) return { ...event, type: "fleet.resolved", message };
    return { type: "master.recovered", problem: kind, message };
  }
  const { id, name } = event.framework;
  const row = tables.framework.get(id) ?? tables.completedFramework.get(id);
  const framework = row ? frameworkRecord(row) : event.framework;
  const isBack = framework.state === "CONNECTED";
  const isStarved = kind === "framework.starved";
  const news = isStarved ? "no longer waits for resource offers" : "is connected again";
  const message = isBack
    ? `Framework ${name} ${news}`
    : `The alert for framework ${name} has ended`;
  return { type: isStarved ? "framework.served" : "framework.up", framework, message };
}
