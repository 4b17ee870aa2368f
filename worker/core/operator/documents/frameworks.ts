/** `/frameworks`, and a framework as the documents show it. */

import type * as mesos from "../../../protocol/v1/mesos.ts";
import {
  boolean,
  double,
  type JsonText,
  list,
  type Members,
  message,
  object,
  seconds,
  string,
  strings,
} from "../../../protocol/wire/json-document.ts";
import { add } from "../../../resources/algebra.ts";
import { labelsText, resourcesText, taskText } from "../../../resources/document-text.ts";
import { capabilitiesOf, frameworkInfo, offerConstraintsOf } from "../../facts/framework.ts";
import type { AnyFramework, ExecutorRow, OfferRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";
import { frameworkFlags } from "../frameworks.ts";
import {
  type FrameworkHoldings,
  groupsOf,
  type Holdings,
  NO_HOLDINGS,
  type Snapshot,
  sumOf,
} from "../snapshot.ts";
import { completedTasksOf, executorInfo, liveTasks } from "../tasks.ts";
import {
  type LongJson,
  type LongMembers,
  type LongText,
  listPieces,
  longDocument,
  objectPieces,
  type Query,
} from "./long-text.ts";

/** Parameter: framework_id. */
export function frameworksDocument(state: MasterState, { framework_id: id }: Query): LongText {
  return longDocument(state, (snapshot) => ({
    ...frameworksMembers(snapshot, (row) => id === undefined || row.id === id),
    unregistered_frameworks: list([]),
  }));
}

/** `frameworks` and `completed_frameworks`, with their tasks. */
export function frameworksMembers(
  snapshot: Snapshot,
  isChosen: (row: AnyFramework) => boolean,
): LongMembers {
  const { frameworks, completedFrameworks } = snapshot;
  return {
    frameworks: () => listPieces(frameworkTexts(snapshot, frameworks.filter(isChosen))),
    completed_frameworks: () =>
      listPieces(frameworkTexts(snapshot, completedFrameworks.filter(isChosen))),
  };
}

function* frameworkTexts(
  snapshot: Snapshot,
  rows: readonly AnyFramework[],
): Generator<LongJson | undefined> {
  const { ofFramework } = yield* groupsOf(snapshot);
  for (const row of rows) {
    yield () => frameworkPieces(snapshot, row, ofFramework.get(row.id) ?? NO_HOLDINGS);
  }
}

/** The members in `/state-summary`; the other documents begin with them. */
export function frameworkSummary(row: AnyFramework, { used, offered }: Holdings): Members {
  const info = frameworkInfo(row);
  const { active, connected, recovered } = frameworkFlags(row);
  return {
    id: string(row.id),
    name: string(info.name),
    used_resources: resourcesText(sumOf(used)),
    offered_resources: resourcesText(sumOf(offered)),
    capabilities: strings(capabilitiesOf(info)),
    hostname: string(info.hostname ?? ""),
    webui_url: string(info.webui_url ?? ""),
    active: boolean(active),
    connected: boolean(connected),
    recovered: boolean(recovered),
  };
}

function frameworkPieces(
  snapshot: Snapshot,
  row: AnyFramework,
  { used, offered, tasks, offers, executors }: FrameworkHoldings,
): Generator<string> {
  const info = frameworkInfo(row);
  const returned = row.reregisteredMs !== row.registeredMs;
  return objectPieces({
    ...frameworkSummary(row, { used, offered }),
    user: string(info.user),
    failover_timeout: double(info.failover_timeout ?? 0),
    checkpoint: boolean(info.checkpoint ?? false),
    registered_time: seconds(row.registeredMs),
    unregistered_time: seconds("unregisteredMs" in row ? row.unregisteredMs : 0),
    principal: info.principal === undefined ? undefined : string(info.principal),
    resources: resourcesText(add(sumOf(used), sumOf(offered))),
    reregistered_time: returned ? seconds(row.reregisteredMs) : undefined,
    ...rolesMembers(info),
    tasks: () => listPieces(textsOf(liveTasks(snapshot, tasks, "REACHABLE"), taskText)),
    unreachable_tasks: () =>
      listPieces(textsOf(liveTasks(snapshot, tasks, "UNREACHABLE"), taskText)),
    completed_tasks: () => listPieces(textsOf(completedTasksOf(snapshot, row), taskText)),
    offers: () => listPieces(textsOf(offers, offerText)),
    // Command tasks have no executor to list: the agent runs them itself.
    executors: () => listPieces(textsOf(executors, executorText)),
    labels: info.labels && labelsText(info.labels),
    offer_constraints: message("mesos.v1.scheduler.OfferConstraints", offerConstraintsOf(row)),
  });
}

/** Renders the values lazily. */
function* textsOf<V extends object>(
  values: Iterable<V | undefined>,
  textOf: (value: V) => JsonText,
): Generator<JsonText | undefined> {
  for (const value of values) yield value && textOf(value);
}

/** `role` or `roles`, whichever the framework uses. */
function rolesMembers(info: mesos.FrameworkInfo): Members {
  const isMultiRole = capabilitiesOf(info).includes("MULTI_ROLE");
  return isMultiRole ? { roles: strings(info.roles ?? []) } : { role: string(info.role ?? "*") };
}

function offerText(offer: OfferRow): JsonText {
  return object({
    id: string(offer.id),
    framework_id: string(offer.frameworkId),
    allocation_info: object({ role: string(offer.role) }),
    slave_id: string(offer.agentId),
    resources: resourcesText(offer.resources),
  });
}

export function executorText(row: ExecutorRow): JsonText {
  const info = executorInfo(row);
  return object({
    executor_id: string(row.id),
    name: string(info.name ?? ""),
    framework_id: string(row.frameworkId),
    command: commandText(info.command ?? {}),
    resources: resourcesText(row.resources),
    role: row.resources.length > 0 ? string(row.role) : undefined,
    labels: info.labels && labelsText(info.labels),
    type: info.type && string(info.type),
    slave_id: string(row.agentId),
  });
}

function commandText({ shell, value, arguments: argv, environment, uris }: mesos.CommandInfo) {
  return object({
    shell: boolean(shell ?? true),
    value: value === undefined ? undefined : string(value),
    argv: strings(argv ?? []),
    environment: environment && message("mesos.v1.Environment", environment),
    uris: list((uris ?? []).map(uriText)),
  });
}

function uriText({ value, executable }: mesos.CommandInfoURI): JsonText {
  return object({ value: string(value), executable: boolean(executable ?? false) });
}
