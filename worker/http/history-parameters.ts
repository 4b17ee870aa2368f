/** The query parameters of `/history/KIND`. */

import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  moment,
  oneOf,
  pageSize,
  readParameters,
  single,
} from "../api/parameters.ts";
import type { Checked } from "../api/request.ts";
import { enumRows } from "../protocol/descriptors.ts";
import {
  type HistoryKind,
  type HistoryQuery,
  type HistoryReach,
  historyParameters,
  historySources,
  historyTypes,
  parsePlace,
} from "../protocol/records/history.ts";
import { agentStates, frameworkStates } from "../protocol/records/records.ts";
import { ok } from "../std/result.ts";
import type { EdgeContext } from "./context.ts";
import { pairs, stateParameter } from "./list-parameters.ts";

const statesOf: { readonly [K in HistoryKind]: readonly string[] } = {
  tasks: Object.keys(enumRows["mesos.v1.TaskState"] ?? {}),
  frameworks: frameworkStates,
  agents: agentStates,
  operations: Object.keys(enumRows["mesos.v1.OperationState"] ?? {}),
  audit: [],
};

export function readHistoryQuery(
  context: EdgeContext,
  kind: HistoryKind,
): Checked<HistoryQuery & Partial<Pick<HistoryReach, "source">>> {
  const table = {
    ...filtersOf(kind),
    since: moment,
    until: moment,
    limit: pageSize,
    cursor: single("the 'next' value from the previous page", parsePlace),
    source: oneOf(historySources),
  };
  const given = readParameters(context, table, context.var.nowMs);
  if (!given.ok) return given;
  const { since, until, limit = DEFAULT_PAGE_SIZE, cursor, source, ...filters } = given.value;
  const { state: states, label: labels, ...others } = filters;
  const filter = { ...others, states, labels };
  return ok({ kind, filter, sinceMs: since, untilMs: until, limit, cursor, source });
}

function filtersOf(kind: HistoryKind) {
  const all = {
    task: anyText,
    framework: anyText,
    agent: anyText,
    role: anyText,
    principal: anyText,
    // A refused path is audited as it was sent.
    call: single("one value", (text) => (text.startsWith("/") ? text : text.toUpperCase())),
    text: anyText,
    label: pairs,
    state: listOf(stateParameter(statesOf[kind])),
    types: listOf(oneOf(historyTypes[kind])),
  };
  // The parameters that this kind lacks only stay without a value.
  return Object.fromEntries(historyParameters[kind].map((name) => [name, all[name]])) as typeof all;
}
