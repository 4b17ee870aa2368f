/** Searches live and completed tasks as one list. */

import { sightOf } from "../../../api/authorizer.ts";
import { attributePairs } from "../../../core/records/agent.ts";
import { ViewLost } from "../../../core/state/cold.ts";
import type { ListFilter } from "../../../protocol/records/lists.ts";
import type { AgentRef } from "../../../protocol/records/records.ts";
import { serviceOf } from "../../../protocol/services/framework.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { quantityOf } from "../../../resources/quantities.ts";
import { mayUse } from "../../../resources/roles.ts";
import { ok } from "../../../std/result.ts";
import { reachOfPacks } from "../archive/shelves.ts";
import type { QueryContext, Querying } from "../query.ts";
import { CompletedTasks } from "./completed-tasks.ts";
import {
  commonSorts,
  type FoundList,
  type List,
  type ListQuery,
  measuredKey,
  type Pairs,
  pairsTest,
} from "./list.ts";
import { LiveTasks } from "./live-tasks.ts";
import { searchList } from "./search.ts";
import type { TaskEntry } from "./task-entry.ts";
import { taskSight } from "./task-sight.ts";

type TaskList = List<"tasks", TaskEntry>;

export function* searchTasks(
  context: QueryContext,
  query: ListQuery<"tasks">,
): Querying<FoundList> {
  const { state, log, followers, nowMs } = context;
  // No turn runs between this and the rows, so each task is in exactly one of them.
  const packs = yield* followers.archive.read(["tasks"]);
  const parsed = followers.taskCache.open(nowMs);
  const bodies = state.cold.view();
  const live = new LiveTasks(state, bodies, parsed);
  const completed = new CompletedTasks(packs, log.cursor.life, parsed);
  const { filter, fields } = query;
  const hasStatuses = (filter.id ?? filter.run ?? fields) !== undefined;
  const sampleOf = followers.samples.taskReader(nowMs);
  const measuredOf = ({ source }: Pick<TaskEntry, "source">) =>
    typeof source === "number" ? undefined : sampleOf(source);
  function* batches() {
    yield* live.batches();
    yield* completed.batches();
  }
  const recorder: TaskList["recorder"] =
    ({ source }) =>
    () => {
      const isCompleted = typeof source === "number";
      const record = isCompleted ? completed.record(source) : live.record(source);
      return (
        record && {
          ...record,
          statuses: hasStatuses ? record.statuses : undefined,
          completed: isCompleted,
          measured: fields?.includes("measured") ? measuredOf({ source }) : undefined,
        }
      );
    };
  try {
    const list: TaskList = {
      batches: batches(),
      tests: testsOf(context, filter),
      groups,
      sorts: { ...sorts, measured: (task, name) => measuredKey(measuredOf(task), name) },
      hasWord,
      recorder,
    };
    return ok({ ...(yield* searchList(list, query)), reaches_back_to: reachOfPacks(packs) });
  } catch (error) {
    if (error instanceof ViewLost) return yield* searchTasks(context, query);
    throw error;
  } finally {
    bodies.close();
  }
}

const FAULTY: ReadonlySet<mesos.TaskState> = new Set([
  "TASK_FAILED",
  "TASK_ERROR",
  "TASK_LOST",
  "TASK_DROPPED",
  "TASK_UNREACHABLE",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
  "TASK_UNKNOWN",
]);

const groups: TaskList["groups"] = {
  live: (task) => !groups.ended(task),
  // The master may give up an unreachable task.
  ended: ({ state, source }) => typeof source === "number" || isTerminal(state),
  faulty: (task) => FAULTY.has(task.state) || task.verdict.healthy === false,
};

const sorts: Omit<TaskList["sorts"], "measured"> = {
  ...commonSorts,
  launched: ({ launchedMs }) => launchedMs,
  role: ({ role }) => role,
  framework: ({ framework }) => framework.name,
  agent: ({ agent }) => agent.hostname ?? agent.id,
  resources: ({ resources }, name) => quantityOf(resources, name),
};

function hasWord(
  { id, framework, agent, verdict: { reason, message } }: TaskEntry,
  word: RegExp,
): boolean {
  // A task's id has its service's id with underscores for the slashes.
  const service = word.source.includes("/") ? serviceOf({ id, framework }) : undefined;
  return [framework.name, agent.hostname, reason, message, service].some(
    (text) => text !== undefined && word.test(text),
  );
}

function testsOf({ state, principal }: QueryContext, filter: ListFilter): TaskList["tests"] {
  const { run, role, framework, agent, healthy, label, attribute } = filter;
  const sees = sightOf(principal);
  const [hasLabels, hasAttributes] = [label, attribute].map((pairs) => pairs && pairsTest(pairs));
  const seesAgents = sees?.({ type: "VIEW_AGENT" }) ?? true;
  const attributesAt = ({ id }: AgentRef): Pairs | undefined => {
    const row = seesAgents ? state.tables.agent.get(id) : undefined;
    return row && attributePairs(row);
  };
  return [
    run !== undefined && ((task) => task.run === run),
    role && ((task) => mayUse(task.role, role)),
    framework && (({ framework: { id, name } }) => id === framework || name === framework),
    agent && (({ agent: { id, hostname } }) => id === agent || hostname === agent),
    sees && taskSight(sees),
    healthy !== undefined && (({ verdict }) => verdict.healthy === healthy),
    hasAttributes && ((task) => hasAttributes(attributesAt(task.agent))),
    hasLabels && ((task) => hasLabels(task.labels)),
  ];
}
