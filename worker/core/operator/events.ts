/**
 * The operator event stream, derived here from each turn's Changes.
 *
 * 1. The first snapshot plus the events give every agent, framework and task.
 * 2. As in Mesos, a task's update is published when its framework gets it. Terminal states and the
 *    master's own statuses are published at once.
 * 3. Without subscribers this costs nothing.
 *
 * Mesos' rules: The stream starts with the whole state and has a heartbeat every 15 seconds. It
 * reports tasks that are added or change state or check result, agents that register or are
 * removed, and frameworks that subscribe, change or are removed. It reports neither a framework
 * that disconnects nor an agent that becomes unreachable or gone.
 */

import { sightOf } from "../../api/authorizer.ts";
import { hasExpired } from "../../api/identity.ts";
import { masterCalls } from "../../api/master-calls.ts";
import type { Sight } from "../../api/rights/actions.ts";
import type { StreamId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import { defined } from "../../std/assert.ts";
import type { Change } from "../../std/table.ts";
import { frameworkInfo } from "../facts/framework.ts";
import { agentSeen, holdingSeen, isFrameworkSeen, isPartSeen } from "../facts/seen.ts";
import { holdsResources, shownState } from "../facts/task.ts";
import { cutStream } from "../framework/connection.ts";
import { HEARTBEAT_INTERVAL_MS, SUBSCRIBERS_MAX } from "../state/constants.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { AgentRow, FrameworkRow, SubscriberRow, TaskRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { taskKey } from "../state/tables.ts";
import { nanoseconds, refuse, reply, type Turn, timestamp } from "../state/turn.ts";
import { decodeStatus, shownStatus } from "../task/complete.ts";
import { agentMessage, getAgents } from "./agents.ts";
import { frameworkBasics, getFrameworks } from "./frameworks.ts";
import { permissionError, stateSeenBy } from "./sight.ts";
import { type Snapshot, sumByRole, takeSnapshot } from "./snapshot.ts";
import { getExecutors, getTasks, shownTask } from "./tasks.ts";

/** Statuses with these reasons are published even if the state is unchanged. */
const CHECK_REASONS: ReadonlySet<mesos.TaskStatusReason | undefined> = new Set([
  "REASON_TASK_CHECK_STATUS_UPDATED",
  "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED",
]);

/** The first event of a stream. */
export function subscribedEvent(snapshot: Snapshot): LongMessage<"mesos.v1.master.Event"> {
  const subscribed = longMessage("mesos.v1.master.Event.Subscribed", (of) => [
    of.message("get_state", getState(snapshot)),
    of.fields({ heartbeat_interval_seconds: HEARTBEAT_INTERVAL_MS / 1_000 }),
  ]);
  return longMessage("mesos.v1.master.Event", (of) => [
    of.fields({ type: "SUBSCRIBED" }),
    of.message("subscribed", subscribed),
  ]);
}

/** Runs after everything but the allocation: offers cause no operator events. */
export function publishEvents(turn: Turn): void {
  const { state } = turn;
  if (state.tables.subscriber.size === 0) return;
  const events = new Events(turn);
  for (const change of state.changes) events.follow(change);
  const isFiltered = state.tables.subscriber.rows().some(({ principal }) => sightOf(principal));
  for (const published of events.inOrder()) {
    if (isFiltered) publishFiltered(turn, published);
    else turn.effects.push({ type: "PUBLISH", event: published.event });
  }
  for (const { table, before, after } of state.changes) {
    if (table !== "subscriber" || before !== undefined || after === undefined) continue;
    // A new subscriber starts from the state after this turn, so it skips this turn's events.
    const { id: streamId } = after as SubscriberRow;
    turn.effects.push({ type: "SEND_SNAPSHOT", streamId });
    turn.effects.push({ type: "SEND_OPERATOR_EVENT", streamId, event: { type: "HEARTBEAT" } });
  }
}

interface Published {
  readonly event: master.Event;
  /** The event for a reader with a limited sight, if that reader gets one. */
  seenWith(sees: Sight): master.Event | undefined;
}

/** Publishes each form of the event once, hidden from the readers of the other forms. */
function publishFiltered({ state, effects }: Turn, { event, seenWith }: Published): void {
  const forms = new Map<string, master.Event>();
  const readers = state.tables.subscriber.rows().map(({ id, principal }) => {
    const sees = sightOf(principal);
    const seen = sees === undefined ? event : seenWith(sees);
    if (seen === undefined) return { id };
    const key = seen === event ? "" : encodeJson("mesos.v1.master.Event", seen);
    forms.set(key, seen);
    return { id, key };
  });
  for (const [key, form] of forms) {
    const others = readers.filter((reader) => reader.key !== key).map(({ id }) => id);
    effects.push({
      type: "PUBLISH",
      event: form,
      ...(others.length > 0 && { hiddenFrom: new Set(others) }),
    });
  }
}

class Events {
  readonly #turn: Turn;
  readonly #events: Published[] = [];
  /** Frameworks that this turn removes: their tasks end with them. */
  readonly #removed = new Map<string, FrameworkRow>();
  /** AGENT_ADDED comes last, after the agent's tasks, as in Mesos. */
  readonly #agents = new Set<string>();

  constructor(turn: Turn) {
    this.#turn = turn;
    for (const { table, key, before, after } of turn.state.changes) {
      if (table !== "framework" || before === undefined || after !== undefined) continue;
      this.#removed.set(key, before as FrameworkRow);
    }
  }

  /** The table name determines the row type. */
  follow({ table, before, after }: Change): void {
    if (table === "task") this.#task(before as TaskRow | undefined, after as TaskRow | undefined);
    else if (table === "framework") {
      this.#framework(before as FrameworkRow | undefined, after as FrameworkRow | undefined);
    } else if (table === "agent") {
      this.#agent(before as AgentRow | undefined, after as AgentRow | undefined);
    }
  }

  inOrder(): readonly Published[] {
    const { tables } = this.#turn.state;
    const agents = [...this.#agents].flatMap((id) => tables.agent.get(id) ?? []);
    const added = agents.map((agent) => ({
      event: this.#agentAdded(agent),
      seenWith: (sees: Sight) => this.#agentAdded(agentSeen(sees, agent), sees),
    }));
    return [...this.#events, ...added];
  }

  #add(event: master.Event, about: { framework?: FrameworkRow; task?: TaskRow } = {}): void {
    const { task, framework = task && this.#frameworkOf(task) } = about;
    const isSeen = (sees: Sight): boolean => {
      if (framework === undefined) return true;
      if (!isFrameworkSeen(sees, framework)) return false;
      return !task || isPartSeen(sees, framework, { type: "VIEW_TASK", user: task.user });
    };
    this.#events.push({ event, seenWith: (sees) => (isSeen(sees) ? event : undefined) });
  }

  #task(before: TaskRow | undefined, after: TaskRow | undefined): void {
    if (after === undefined) return;
    const isBack = before?.state === "TASK_UNREACHABLE" && after.state !== before.state;
    if (before === undefined || (isBack && !isTerminal(after.state))) {
      this.#taskAdded(after);
      return;
    }
    const last = statusTexts(after).at(-1);
    const isDelivered = after.statusUuid !== before.statusUuid;
    const isMasters = last !== undefined && last !== statusTexts(before).at(-1) && !isDelivered;
    if (after.state !== before.state && isMasters) {
      this.#taskUpdated(after, decodeStatus(last), after.state);
    } else if (after.state !== before.state && isTerminal(after.state)) {
      // Publish an end at once, even if the framework has earlier updates to acknowledge.
      this.#taskUpdated(after, this.#endOf(after), after.state);
    } else if (isDelivered && !isTerminal(after.state)) {
      this.#delivered(before, after);
    }
  }

  /** Publishes an update that has just been delivered to its framework. */
  #delivered(before: TaskRow, after: TaskRow): void {
    const rows = this.#turn.state.index.updatesOfTask(taskKey(after.frameworkId, after.id));
    const text = rows.find((row) => row.uuid === after.statusUuid)?.status;
    const status = decodeStatus(
      defined(text ?? statusTexts(after).at(-1), "a reported status is kept"),
    );
    if (status.state === before.statusState && !CHECK_REASONS.has(status.reason)) return;
    this.#taskUpdated(after, status, status.state);
  }

  /** The agent's terminal status, or a substitute if only the state has arrived so far. */
  #endOf(task: TaskRow): mesos.TaskStatus {
    const rows = this.#turn.state.index.updatesOfTask(taskKey(task.frameworkId, task.id));
    const text = rows.find(({ state }) => state === task.state)?.status;
    if (text !== undefined) return decodeStatus(text);
    return {
      task_id: { value: task.id },
      state: task.state,
      source: "SOURCE_MASTER",
      reason: "REASON_AGENT_REREGISTERED",
      agent_id: { value: task.agentId },
      timestamp: timestamp(this.#turn),
    };
  }

  #taskAdded(row: TaskRow): void {
    const { state } = this.#turn;
    const task = shownTask(state, this.#frameworkOf(row), row);
    this.#add({ type: "TASK_ADDED", task_added: { task } }, { task: row });
  }

  #taskUpdated(task: TaskRow, status: mesos.TaskStatus, state: mesos.TaskState): void {
    const framework = this.#frameworkOf(task);
    const task_updated = {
      framework_id: { value: task.frameworkId },
      status: {
        ...shownStatus(this.#turn.state, task, status),
        state: shownState(framework, status.state),
      },
      state: shownState(framework, state),
    };
    this.#add({ type: "TASK_UPDATED", task_updated }, { task });
  }

  #frameworkOf({ frameworkId }: TaskRow): FrameworkRow {
    const framework = this.#turn.state.tables.framework.get(frameworkId);
    return defined(framework ?? this.#removed.get(frameworkId), "a task has its framework");
  }

  #framework(before: FrameworkRow | undefined, after: FrameworkRow | undefined): void {
    if (after === undefined) {
      const removed = defined(before, "a change has a row before or after it");
      const framework_info = frameworkInfo(removed);
      this.#add(
        { type: "FRAMEWORK_REMOVED", framework_removed: { framework_info } },
        { framework: removed },
      );
    } else if (before === undefined) {
      const framework = frameworkMessage(after);
      this.#add({ type: "FRAMEWORK_ADDED", framework_added: { framework } }, { framework: after });
    } else if (isNews(before, after)) {
      const framework = frameworkMessage(after);
      this.#add(
        { type: "FRAMEWORK_UPDATED", framework_updated: { framework } },
        { framework: after },
      );
    }
  }

  #agent(before: AgentRow | undefined, after: AgentRow | undefined): void {
    if (after === undefined) {
      const id = defined(before, "a change has a row before or after it").id;
      this.#agents.delete(id);
      // Operators learn of gone and unreachable agents through their tasks.
      if (this.#turn.state.tables.goneAgent.has(id)) return;
      this.#add({ type: "AGENT_REMOVED", agent_removed: { agent_id: { value: id } } });
    } else if (after.connection.state === "CONNECTED" && before?.connection.state !== "CONNECTED") {
      this.#agents.add(after.id);
    }
  }

  #agentAdded(agent: AgentRow, sees?: Sight): master.Event {
    const { index } = this.#turn.state;
    const tasks = index.tasksOfAgent(agent.id).filter(holdsResources);
    const used = sumByRole(
      [...tasks, ...index.executorsOfAgent(agent.id)].map((row) => holdingSeen(sees, row)),
    );
    const offered = sumByRole(index.offersOfAgent(agent.id).map((row) => holdingSeen(sees, row)));
    const message = agentMessage(agent, { used, offered });
    return { type: "AGENT_ADDED", agent_added: { agent: message } };
  }
}

/** A mere disconnect is not published. */
function isNews(before: FrameworkRow, after: FrameworkRow): boolean {
  if (before.info !== after.info || before.offerConstraints !== after.offerConstraints) return true;
  if (after.connection.state !== "CONNECTED") return false;
  const { connection } = before;
  return connection.state !== "CONNECTED" || connection.streamId !== after.connection.streamId;
}

function frameworkMessage(row: FrameworkRow): master.ResponseGetFrameworksFramework {
  return { ...frameworkBasics(row), unregistered_time: nanoseconds(0) };
}

/** Tasks, executors, frameworks and agents, all from one snapshot. */
export function getState(snapshot: Snapshot): LongMessage<"mesos.v1.master.Response.GetState"> {
  return longMessage("mesos.v1.master.Response.GetState", (of) => [
    of.message("get_tasks", getTasks(snapshot)),
    of.message("get_executors", getExecutors(snapshot)),
    of.message("get_frameworks", getFrameworks(snapshot)),
    of.message("get_agents", getAgents(snapshot)),
  ]);
}

/** The snapshot and the first HEARTBEAT follow at the end of the turn: see `publishEvents`. */
export function subscribeOperator(turn: Turn, streamId: StreamId): void {
  const denied = permissionError(turn.principal, masterCalls.SUBSCRIBE.permission);
  if (denied !== undefined) {
    refuse(turn, denied);
    return;
  }
  const { subscriber } = turn.state.tables;
  for (const oldest of [...subscriber.values()]) {
    if (subscriber.size < SUBSCRIBERS_MAX) break;
    subscriber.delete(oldest.id);
    turn.effects.push({ type: "CLOSE_STREAM", streamId: oldest.id });
  }
  const heartbeatDueMs = turn.nowMs + HEARTBEAT_INTERVAL_MS;
  const { principal } = turn;
  subscriber.put({ seq: newSeq(turn.state), id: streamId, heartbeatDueMs, principal });
  reply(turn, { type: "STREAMING", streamId });
}

/** The stream's first snapshot, filtered for its reader. */
export function snapshotFor(state: MasterState, streamId: StreamId): Snapshot {
  const { principal = {} } = state.tables.subscriber.get(streamId) ?? {};
  return takeSnapshot(stateSeenBy(state, principal, masterCalls.SUBSCRIBE.permission));
}

export function operatorHeartbeat(turn: Turn, subscriber: SubscriberRow): void {
  const { id: streamId } = subscriber;
  if (hasExpired(subscriber.principal.proof, turn.nowMs)) {
    cutStream(turn, streamId);
    return;
  }
  turn.effects.push({ type: "SEND_OPERATOR_EVENT", streamId, event: { type: "HEARTBEAT" } });
  const heartbeatDueMs = turn.nowMs + HEARTBEAT_INTERVAL_MS;
  turn.state.tables.subscriber.put({ ...subscriber, heartbeatDueMs });
}
