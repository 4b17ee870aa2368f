/**
 * ACCEPT, DECLINE, REVIVE and SUPPRESS. An ACCEPT spends its offers on operations, in order; the
 * rest returns with a filter.
 *
 * Mesos' rules: The offers of an ACCEPT must be distinct, outstanding, the caller's, and for one
 * agent and role. Otherwise all of them are withdrawn without a filter, and the tasks are dropped
 * with REASON_INVALID_OFFERS.
 *
 * Valid offers are spent whatever follows. Malformed operations are reported first; one malformed
 * resource fails all tasks of its LAUNCH. The rest run in order on the pooled resources, and a
 * failure does not stop the next one. The call's filter applies to what is left unchanged, but not
 * to what an operation converted.
 */

import { withAuthorLabel } from "../../api/author-label.ts";
import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { Author, Identity } from "../../api/identity.ts";
import type { OperationType } from "../../operation/operation.ts";
import type { OfferId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { common } from "../../resources/algebra.ts";
import { pooled } from "../../resources/shared.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { authorInRole } from "../facts/authors.ts";
import { hasCapability } from "../facts/framework.ts";
import { withLoan } from "../facts/task.ts";
import { beginLoan } from "../offer/loan.ts";
import { noteAnswer, type Pool } from "../offer/offer.ts";
import {
  addFilter,
  brakeInvalidAccept,
  dropInverseFilters,
  liftFilters,
  refuseMs,
} from "../offer/refuse.ts";
import { backOff, endBackoff } from "../offer/repeated-declines.ts";
import { malformedOperation, performOperation, refuseOperation } from "../operation/perform.ts";
import { backfillRefusal } from "../request/terms.ts";
import { auditRefusal } from "../state/audit-log.ts";
import { count, countFor } from "../state/counters.ts";
import type { AgentRow, FrameworkRow, OfferRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import {
  invalidGroup,
  invalidTask,
  launchGroup,
  launchTasks,
  malformedGroup,
  malformedLaunch,
  refuseTask,
  type TaskRefusal,
} from "../task/launch.ts";
import { refreshFleets } from "./fleet-notice.ts";

/** An operation of a known type. */
type Operation = mesos.OfferOperation & {
  readonly type: OperationType | "LAUNCH" | "LAUNCH_GROUP";
};

export function accept(turn: Turn, framework: FrameworkRow, call: scheduler.CallAccept): void {
  // Take the offers first, so that they are never spent twice, whatever fails below.
  const taken = takeOffers(turn, framework, call.offer_ids ?? []);
  const operations = (call.operations ?? []).filter(isKnown);
  for (const { type, launch } of operations) {
    if (type !== "LAUNCH") continue;
    // Mesos counts a LAUNCH without tasks as a declined offer.
    count(turn, launch?.task_infos?.length ? "messages_launch_tasks" : "messages_decline_offers");
  }
  if (!taken.ok) {
    for (const operation of operations) {
      reportRefusal(turn, framework, operation, {
        state: "TASK_DROPPED",
        reason: "REASON_INVALID_OFFERS",
        message: `${subjectOf(operation)} with invalid offers: ${taken.error}`,
      });
    }
    return;
  }
  const { pool, first, offers } = taken.value;
  const { untilMs } = first;
  // Report malformed operations before carrying out any.
  const wellFormed = operations.filter((operation) => {
    const problem = malformed(operation, pool.agent);
    const invalid = operation.type === "LAUNCH_GROUP" ? invalidGroup : invalidTask;
    if (problem !== undefined) reportRefusal(turn, framework, operation, invalid(problem));
    if (problem !== undefined || untilMs === undefined) return problem === undefined;
    const message = backfillRefusal(operation, { nowMs: turn.nowMs, untilMs });
    const reason = "REASON_INVALID_OFFERS";
    if (message)
      reportRefusal(turn, framework, operation, { state: "TASK_DROPPED", reason, message });
    return message === undefined;
  });
  const changesBefore = turn.state.changes.length;
  let left = pool;
  for (const operation of wellFormed) {
    const before = left;
    const author = turn.authors?.[call.operations?.indexOf(operation) ?? -1];
    left = turn.authors
      ? performFor(turn, framework, { operation, author }, left)
      : perform(turn, framework, operation, left);
    if (left !== before) countFor(turn, framework.id, "operations", operation.type);
  }
  if (left !== pool) {
    for (const offer of offers) noteAnswer(turn, offer, "USED");
    for (const { loan } of offers) if (loan) beginLoan(turn.state, first, loan, changesBefore);
    endBackoff(turn, framework.id);
  }
  // Converted resources that no task took are offered again at once.
  const refused = common(left.resources, pool.resources);
  const durationMs = refuseMs(call.filters);
  addFilter(turn, first, { refused, durationMs, cause: "LEFT_OVER" });
  backOff(turn, first, { refused, durationMs });
}

function subjectOf({ type }: Operation): string {
  return type === "LAUNCH" || type === "LAUNCH_GROUP" ? "Task launched" : `${type} was requested`;
}

/** An operation without a type, or with an unknown one, is ignored. */
function isKnown(operation: mesos.OfferOperation): operation is Operation {
  return operation.type !== undefined && operation.type !== "UNKNOWN";
}

function malformed(operation: Operation, agent: AgentRow): string | undefined {
  if (operation.type === "LAUNCH") return malformedLaunch(operation);
  if (operation.type === "LAUNCH_GROUP") return malformedGroup(operation);
  return malformedOperation(operation.type, operation, agent);
}

/** Returns the pool for later operations: the same object if this one had no effect. */
function perform(turn: Turn, framework: FrameworkRow, operation: Operation, pool: Pool): Pool {
  const { type } = operation;
  switch (type) {
    case "LAUNCH":
      return launchTasks(turn, framework, operation, pool);
    case "LAUNCH_GROUP":
      return launchGroup(turn, framework, operation, pool);
    default:
      return performOperation(turn, framework, { ...operation, type }, pool);
  }
}

/** A built-in framework needs no author only to give back its own reservations and volumes. */
function performFor(
  turn: Turn,
  framework: FrameworkRow,
  { operation, author }: { readonly operation: Operation; readonly author: Author | undefined },
  pool: Pool,
): Pool {
  // Other kinds of author reach every sandbox anyway.
  const labelled = withAuthorLabel(
    operation,
    author?.kind === "framework" ? author.value : undefined,
  );
  const performAs = (principal: Identity) =>
    perform({ ...turn, principal }, framework, labelled, pool);
  if (operation.type === "UNRESERVE" || operation.type === "DESTROY")
    return performAs({ ...turn.principal, kind: "framework", roles: [pool.role] });
  const caller = author
    ? authorInRole(turn.state, author, pool.role)
    : err("The operation does not identify the principal that requested it");
  if (caller.ok) return performAs(caller.value);
  auditRefusal({ ...turn, principal: author ?? turn.principal }, operation.type, {
    code: "NOT_AUTHORIZED",
    action: "REGISTER_FRAMEWORK",
  });
  const reason =
    operation.type === "LAUNCH_GROUP"
      ? "REASON_TASK_GROUP_UNAUTHORIZED"
      : "REASON_TASK_UNAUTHORIZED";
  reportRefusal(turn, framework, operation, { state: "TASK_ERROR", reason, message: caller.error });
  return pool;
}

/** Reports per task or by operation id; an operation with neither fails silently. */
function reportRefusal(
  turn: Turn,
  framework: FrameworkRow,
  operation: Operation,
  refusal: TaskRefusal,
): void {
  const { type, launch, launch_group: group } = operation;
  if (type === "LAUNCH" || type === "LAUNCH_GROUP") {
    const tasks = type === "LAUNCH" ? launch?.task_infos : group?.task_group.tasks;
    for (const task of tasks ?? []) refuseTask(turn, framework, task, refusal);
  } else refuseOperation(turn, framework, operation, refusal.message);
}

/** Consumes the offers, even on error. All must be the framework's, for one agent and role. */
export function takeOffers(
  turn: Turn,
  framework: FrameworkRow,
  ids: readonly mesos.OfferID[],
): Result<
  { readonly pool: Pool; readonly first: OfferRow; readonly offers: readonly OfferRow[] },
  string
> {
  const { tables } = turn.state;
  const failures: string[] = [];
  const offers: OfferRow[] = [];
  const seen = new Set<string>();
  for (const { value: id } of ids) {
    const offer = tables.offer.get(id as OfferId);
    if (seen.has(id)) failures.push(`Offer ${id} is listed twice`);
    else if (offer === undefined) failures.push(`Offer ${id} is no longer valid`);
    else if (offer.frameworkId !== framework.id) {
      failures.push(`Offer ${id} belongs to another framework`);
    } else offers.push(offer);
    seen.add(id);
  }
  const first = offers[0];
  const mismatch = offers.find((o) => o.agentId !== first?.agentId || o.role !== first?.role);
  if (ids.length === 0) failures.push("No offers specified");
  if (mismatch !== undefined) {
    failures.push(
      `Offer ${mismatch.id} is for a different agent or role than offer ${first?.id}; accept them in separate calls`,
    );
  }
  const lent = offers.length > 1 && offers.find(({ untilMs }) => untilMs !== undefined);
  if (lent) failures.push(`Offer ${lent.id} is a backfill offer; accept it in a call of its own`);
  // A claim must not pause because the master has rescinded another offer of the call. A framework
  // that is not built in could name an invalid offer to keep its held room for good.
  const isRescinded =
    ids.some(({ value }) => !tables.offer.has(value)) &&
    builtInOfPrincipal(framework.principal) !== undefined;
  for (const offer of offers) {
    tables.offer.delete(offer.id);
    if (!isRescinded) noteAnswer(turn, offer, "DECLINED");
    countFor(turn, framework.id, "offers", "accepted");
  }
  const agent = first === undefined ? undefined : tables.agent.get(first.agentId);
  const failure = failures[0];
  if (failure !== undefined) {
    for (const offer of offers) brakeInvalidAccept(turn, offer);
    return err(failure);
  }
  // Offers end with their agent, and an accepted offer is outstanding until now.
  if (first === undefined || agent === undefined)
    return err("The agent that these offers belong to was removed");
  const resources = pooled(offers.map((offer) => withLoan(offer).resources));
  return ok({ first, offers, pool: { agent, role: first.role, resources } });
}

/** DECLINE ends the offers and filters their resources. Unknown and foreign ids are ignored. */
export function decline(turn: Turn, framework: FrameworkRow, call: scheduler.CallDecline): void {
  const durationMs = refuseMs(call.filters);
  for (const { value: id } of call.offer_ids ?? []) {
    const offer = turn.state.tables.offer.get(id);
    if (offer === undefined || offer.frameworkId !== framework.id) continue;
    turn.state.tables.offer.delete(offer.id);
    noteAnswer(turn, offer, "DECLINED");
    countFor(turn, framework.id, "offers", "declined");
    addFilter(turn, offer, { refused: offer.resources, durationMs, cause: "DECLINED" });
    backOff(turn, offer, { refused: offer.resources, durationMs });
  }
}

/** Unsuppresses these roles (none = all) and lifts their filters, except the one-second brakes. */
export function revive(turn: Turn, framework: FrameworkRow, named: readonly string[]): void {
  const roles = affectedRoles(framework, named);
  if (roles === undefined) return;
  refreshFleets(turn, framework);
  endBackoff(turn, framework.id);
  liftFilters(turn, framework.id, roles);
  // Inverse offer filters have no role, so any REVIVE clears them all, as in Mesos.
  dropInverseFilters(turn, framework.id);
  const suppressedRoles = framework.suppressedRoles.filter((role) => !roles.includes(role));
  // Without filters or suppressed roles the framework has been offered everything that is free, so
  // no allocation is needed. A shared volume, though, can always be offered again.
  if (hasCapability(framework, "SHARED_RESOURCES")) turn.state.allocation.queueAll();
  if (suppressedRoles.length === framework.suppressedRoles.length) return;
  turn.state.tables.framework.put({ ...framework, suppressedRoles });
}

/** No further offers for these roles (none named = all). Outstanding offers stay. */
export function suppress(turn: Turn, framework: FrameworkRow, named: readonly string[]): void {
  const roles = affectedRoles(framework, named);
  if (roles === undefined) return;
  const suppressedRoles = [...new Set([...framework.suppressedRoles, ...roles])];
  if (suppressedRoles.length === framework.suppressedRoles.length) return;
  turn.state.tables.framework.put({ ...framework, suppressedRoles });
}

/**
 * Undefined: a role is not the framework's, so the whole call is ignored
 * (framework/call.ts).
 */
function affectedRoles(
  framework: FrameworkRow,
  named: readonly string[],
): readonly string[] | undefined {
  if (named.length === 0) return framework.roles;
  return named.every((role) => framework.roles.includes(role)) ? named : undefined;
}
