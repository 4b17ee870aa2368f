/**
 * Derives a turn's events from its Changes, so that no handler can forget one.
 *
 * 1. A list and the events after it give the state of every task, agent and framework.
 * 2. Each launch ends with exactly one `task.completed`, even if it was refused.
 */

import {
  type Announcer,
  type EventBody,
  eventBody,
  type Preemptible,
  type Quota,
  type TypeOf,
} from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { defined } from "../../std/assert.ts";
import { resourcesNamed } from "../facts/operation.ts";
import type { RoleRow, TableName } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored } from "../state/stored.ts";
import { agentEvents } from "./agent-events.ts";
import { auditRecord } from "./audit.ts";
import { claimEvents, preemptionEvent } from "./claim-events.ts";
import { fleetEvents, machineEvents } from "./fleet.ts";
import { frameworkRecord } from "./framework.ts";
import { hookEvents } from "./hook.ts";
import { offerEvents } from "./offer-events.ts";
import { refusalEvents, taskEvents, updatedEvents } from "./task-events.ts";
import { tokenEvents } from "./token.ts";
import { type Stepped, type TableChange, TurnView } from "./turn-view.ts";
import { amountsAsked, amountsIn, amountsOf } from "./values.ts";

export function eventsOf(state: MasterState, stepped: Stepped): EventBody[] {
  const view = new TurnView(state, stepped);
  const { input } = stepped.stamped;
  const events: EventBody[] = input.type === "RESTARTED" ? [{ type: "master.started" }] : [];
  if (input.type === "BUILT_IN_ANNOUNCES")
    for (const { type, ...definition } of input.announcements)
      events.push(eventBody<Announcer>(type, { definition }));
  const offers = offerEvents(view);
  for (const event of offers) if (event.type !== "offer.made") events.push(event);
  for (const change of view.changes) events.push(...eventsOfChange(change, view));
  for (const event of updatedEvents(view)) events.push(event);
  for (const event of claimEvents(view)) events.push(event);
  for (const refused of stepped.refusedTasks) events.push(...refusalEvents(refused, view));
  for (const event of offers) if (event.type === "offer.made") events.push(event);
  return events;
}

type Deriver<T extends TableName> = (
  change: TableChange<T>,
  view: TurnView,
) => readonly EventBody[];

const NONE: readonly EventBody[] = [];

const derivers: { readonly [T in TableName]?: Deriver<T> } = {
  task: (change, view) => {
    const preemption = preemptionEvent(change, view);
    const events = taskEvents(change, view);
    return preemption ? [...events, preemption] : events;
  },
  agent: agentEvents,
  framework: frameworkEvents,
  executor: executorEvents,
  operation: operationEvents,
  role: roleEvents,
  hook: hookEvents,
  fleet: fleetEvents,
  fleetMachine: machineEvents,
  credential: tokenEvents,
  machine: maintenanceEvents,
  inverseAnswer: inverseOfferEvents,
  audit: ({ after }) => (after ? [{ type: "audit.recorded", audit: auditRecord(after) }] : NONE),
  cluster: ({ before, after }) =>
    before && after && before.policy !== after.policy
      ? [{ type: "policy.changed", before: before.policy, after: after.policy }]
      : NONE,
};

function eventsOfChange<T extends TableName>(
  change: TableChange<T>,
  view: TurnView,
): readonly EventBody[] {
  return derivers[change.table]?.(change, view) ?? NONE;
}

function frameworkEvents(
  { before, after }: TableChange<"framework">,
  view: TurnView,
): readonly EventBody[] {
  const framework = frameworkRecord(defined(after ?? before, "a change has a row"));
  if (before === undefined) return [{ type: "framework.added", framework }];
  if (after === undefined) {
    const since = timeOf(view.stamped.nowMs);
    return [
      {
        type: "framework.removed",
        framework: { ...framework, state: "REMOVED", since, deadline: undefined },
      },
    ];
  }
  const [was, is] = [before, after].map(
    ({ connection }) => "streamId" in connection && connection.streamId,
  );
  if (was !== is)
    return [{ type: is ? "framework.reconnected" : "framework.disconnected", framework }];
  return after.isBeingRemoved || JSON.stringify(before) === JSON.stringify(after)
    ? NONE
    : [{ type: "framework.updated", framework }];
}

function executorEvents(
  { before, after }: TableChange<"executor">,
  view: TurnView,
): readonly EventBody[] {
  if (before && after) return NONE;
  const { id, frameworkId, agentId, role, resources, info, author } = defined(
    after ?? before,
    "a change has a row",
  );
  const executor = {
    id,
    framework: view.framework(frameworkId),
    agent: view.agent(agentId),
    role,
    user: decodeStored("mesos.v1.ExecutorInfo", info).command?.user,
    author,
    resources: amountsIn(resources),
  };
  return [{ type: after ? "executor.added" : "executor.removed", executor }];
}

const operationTypes: { readonly [S in mesos.OperationState]?: TypeOf<"operation"> } = {
  OPERATION_PENDING: "operation.pending",
  OPERATION_FINISHED: "operation.finished",
};

function operationEvents(
  { before, after }: TableChange<"operation">,
  view: TurnView,
): readonly EventBody[] {
  const row = defined(after ?? before, "a change has a row");
  if (after ? before?.state === after.state : row.state !== "OPERATION_PENDING") return NONE;
  // A pending operation is deleted only with its agent.
  const isGone = view.state.tables.goneAgent.has(row.agentId);
  const state = after?.state ?? (isGone ? "OPERATION_GONE_BY_OPERATOR" : "OPERATION_UNKNOWN");
  const { uuid, operationId: id, frameworkId } = row;
  const info = decodeStored("mesos.v1.Offer.Operation", row.info);
  const named = resourcesNamed(info);
  const operation = {
    uuid,
    id,
    type: info.type ?? "UNKNOWN",
    state,
    message: decodeStored("mesos.v1.OperationStatus", row.status).message,
    framework: frameworkId && view.framework(frameworkId),
    agent: view.agent(row.agentId),
    roles: [...new Set(named.flatMap(({ reservations }) => reservations?.at(-1)?.role ?? []))],
    resources: amountsAsked(info.reserve?.resources ?? named),
  };
  return [{ type: operationTypes[state] ?? "operation.failed", operation }];
}

function roleEvents({ before, after }: TableChange<"role">): readonly EventBody[] {
  const role = defined(after ?? before, "a change has a row").name;
  const quotaOf = (row: RoleRow | undefined): Quota => ({
    guarantees: amountsOf(row?.quota?.guarantees ?? {}),
    limits: amountsOf(row?.quota?.limits ?? {}),
    ...(row?.lends && { lends: true }),
  });
  const noticeOf = (row: RoleRow | undefined): Preemptible =>
    row?.noticeMs === undefined ? {} : { notice_seconds: row.noticeMs / 1_000 };
  const events: EventBody<"quota" | "weight" | "priority" | "preemptible">[] = [
    { type: "quota.changed", role, before: quotaOf(before), after: quotaOf(after) },
    { type: "weight.changed", role, before: before?.weight ?? 1, after: after?.weight ?? 1 },
    { type: "priority.changed", role, before: before?.priority ?? 0, after: after?.priority ?? 0 },
    { type: "preemptible.changed", role, before: noticeOf(before), after: noticeOf(after) },
  ];
  return events.filter((event) => JSON.stringify(event.before) !== JSON.stringify(event.after));
}

function maintenanceEvents({ before, after }: TableChange<"machine">): readonly EventBody[] {
  const { hostname, ip, mode, startNs, durationNs } = defined(
    after ?? before,
    "a change has a row",
  );
  const startMs = Number(startNs) / 1e6;
  const end = durationNs === undefined ? undefined : timeOf(startMs + Number(durationNs) / 1e6);
  const machine = { hostname, ip, start: timeOf(startMs), end };
  if (after === undefined) return [{ type: "maintenance.ended", machine }];
  if (mode === "DOWN" && before?.mode !== "DOWN") return [{ type: "maintenance.started", machine }];
  const isSame = before?.startNs === startNs && before.durationNs === durationNs;
  return isSame ? NONE : [{ type: "maintenance.scheduled", machine }];
}

function inverseOfferEvents(
  { before, after }: TableChange<"inverseAnswer">,
  view: TurnView,
): readonly EventBody[] {
  if (after === undefined || before?.status === after.status) return NONE;
  const inverse_offer = {
    framework: view.framework(after.frameworkId),
    agent: view.agent(after.agentId),
  };
  return [
    {
      type: after.status === "ACCEPT" ? "inverse_offer.accepted" : "inverse_offer.declined",
      inverse_offer,
    },
  ];
}
