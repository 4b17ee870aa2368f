/** The frameworks whose scheduler is away, has not come back in time, or gets no offers. */

import { frameworkInfo } from "../../../core/facts/framework.ts";
import { frameworkRecord, frameworkRef } from "../../../core/records/framework.ts";
import { TurnView } from "../../../core/records/turn-view.ts";
import type { FrameworkRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import { isBuiltIn } from "../../../protocol/access/built-in-principal.ts";
import { deadlineText, STARVED_MS, starvedText } from "../../../protocol/records/alerts.ts";
import { sentenceOf } from "../../../protocol/records/problems.ts";
import { type FrameworkRecord, timeOf } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { DAY_MS, MINUTE_MS } from "../../../std/periods.ts";
import { formatCount } from "../../../std/readable.ts";
import type { FollowedTurn } from "../follower.ts";
import type { Condition } from "./condition.ts";

/** Long enough for a scheduler to restart. */
const AWAY_MS = 30_000;
const OVERLAP_MS = 5 * MINUTE_MS;
const STARVED_ALERT_MS = 10 * MINUTE_MS;
/** A framework without a failover timeout has declared that its tasks end with its scheduler. */
const LOST_MS = { withTimeout: DAY_MS, without: 10 * MINUTE_MS };
/** Anyone who may register frameworks can cause these, and each is stored. */
const LOST_MAX = 20;

export function* frameworkConditions(
  state: MasterState,
  turn: FollowedTurn,
  open: readonly Condition[],
): Iterable<Condition> {
  const { nowMs } = turn.stamped;
  const losses = [
    ...open.filter(({ kind }) => kind === "framework.lost"),
    ...lossesIn(state, turn),
  ];
  yield* losses
    .filter((it) => nowMs < (it.untilMs ?? 0) && !hasSuccessor(state, it))
    .slice(-LOST_MAX);
  for (const row of state.tables.framework.values()) {
    if (row.isBeingRemoved) continue;
    if (row.connection.state === "CONNECTED") yield* starvation(state, row, nowMs);
    else {
      yield* absence(state, row, { ...row.connection, nowMs });
      // A restart of the master is not an offer.
      yield* open.filter(({ key }) => key === `offers ${row.id}`);
    }
  }
}

function* absence(
  { index }: MasterState,
  row: FrameworkRow,
  { sinceMs, removeAtMs, nowMs }: Record<"sinceMs" | "removeAtMs" | "nowMs", number>,
): Iterable<Condition> {
  const { length } = index.tasksOfFramework(row.id);
  if (length === 0 || isBuiltIn(frameworkInfo(row))) return;
  const why = deadlineText(removeAtMs - nowMs, length);
  yield conditionOf("framework.disconnected", frameworkRecord(row), {
    why,
    dueMs: sinceMs + AWAY_MS,
  });
}

/** As `isStarved` in the SDK finds it in a list. */
function* starvation(state: MasterState, row: FrameworkRow, nowMs: number): Iterable<Condition> {
  const { id: frameworkId, roles, suppressedRoles, reregisteredMs } = row;
  const lastMs = Math.max(
    0,
    ...roles.map((role) => state.lastOffers.lastMs(frameworkId, role) ?? 0),
  );
  if (nowMs - lastMs <= STARVED_MS || state.index.offersOfFramework(frameworkId).length > 0) return;
  const wants = (role: string): boolean =>
    !suppressedRoles.includes(role) && state.filters.agentCountOf({ frameworkId, role }) === 0;
  if (!roles.some(wants) || isBuiltIn(frameworkInfo(row))) return;
  const dueMs = Math.max(lastMs, reregisteredMs) + STARVED_ALERT_MS;
  yield conditionOf("framework.starved", frameworkRecord(row), { why: starvedText(roles), dueMs });
}

/** The removals that began in this turn without a TEARDOWN, and that kill tasks. */
function* lossesIn(state: MasterState, turn: FollowedTurn): Iterable<Condition> {
  const { nowMs, input } = turn.stamped;
  const { changes } = new TurnView(state, turn);
  for (const { table, before, after } of changes) {
    if (
      table !== "framework" ||
      !before ||
      before.isBeingRemoved ||
      (after && !after.isBeingRemoved)
    )
      continue;
    const { id, connection } = before;
    const hadTimeout = connection.state !== "CONNECTED";
    if (hadTimeout ? nowMs < connection.removeAtMs : input.type !== "STREAM_CLOSED") continue;
    const killed = changes.filter(
      (it) =>
        it.table === "task" &&
        (!it.after || isTerminal(it.after.state)) &&
        it.before?.frameworkId === id &&
        !isTerminal(it.before.state),
    );
    const count = killed.length + state.index.tasksOfFramework(id).length;
    if (count === 0 || isBuiltIn(frameworkInfo(before))) continue;
    const cause = hadTimeout
      ? "did not reconnect in time"
      : "disconnected, and has no failover timeout";
    const why = `Its scheduler ${cause}, so the master killed its ${formatCount(count, "task")}. Start the scheduler again`;
    const framework = {
      ...frameworkRecord(before),
      state: "REMOVED",
      since: timeOf(nowMs),
      deadline: undefined,
    } as const;
    const untilMs = nowMs + (hadTimeout ? LOST_MS.withTimeout : LOST_MS.without);
    // It is due at once. The time is when the scheduler left, which tells its successors apart.
    const dueMs = hadTimeout ? connection.sinceMs : nowMs;
    yield conditionOf("framework.lost", framework, { why, dueMs, untilMs });
  }
}

/** A scheduler that starts again gets a new ID, but has the same name and principal. */
function hasSuccessor({ tables }: MasterState, { event, dueMs }: Condition): boolean {
  if (!("framework" in event)) return false;
  const { name, principal, registered } = event.framework;
  // A successor may connect shortly before the master notices that the scheduler has left.
  const fromMs = Math.max(Date.parse(registered) + 1, dueMs - OVERLAP_MS);
  const connected = tables.framework
    .rows()
    .filter((it) => it.connection.state === "CONNECTED" && it.registeredMs >= fromMs);
  return connected.map(frameworkRef).some((it) => it.name === name && it.principal === principal);
}

function conditionOf(
  kind: `framework.${"disconnected" | "lost" | "starved"}`,
  framework: FrameworkRecord,
  details: Pick<Condition, "why" | "dueMs" | "untilMs">,
): Condition {
  const [scope, type] =
    kind === "framework.starved" ? ["offers", kind] : ["scheduler", "framework.down" as const];
  const message = `${sentenceOf(kind, { name: framework.name })}. ${details.why}`;
  return { key: `${scope} ${framework.id}`, kind, event: { type, framework, message }, ...details };
}
