/** The query parameters of the three searches. */

import { base64url } from "jose";
import {
  anyText,
  listOf,
  moment,
  oneOf,
  type Parameter,
  single,
  truth,
  wholeNumber,
} from "../api/parameters.ts";
import type { ListPlace, ListSort } from "../durable/records/lists/list.ts";
import { enumRows } from "../protocol/descriptors.ts";
import {
  type ListField,
  type ListKind,
  sortKeys,
  sortMaps,
  stateGroups,
} from "../protocol/records/lists.ts";
import { agentStates, frameworkStates } from "../protocol/records/records.ts";

const TEXT_LENGTH_MAX = 200;
const PAIRS_MAX = 20;

const held = [
  "allocated",
  "allocated_by_role",
  "offered",
  "offers",
  "tasks",
  "task_states",
] as const;

interface ListForm<K extends ListKind> {
  readonly states: readonly string[];
  readonly fields: readonly ListField<K>[];
  readonly limitMax: number;
  /** The filters that only some lists have. */
  readonly own: Partial<typeof ownFilters>;
}

/** A value may contain commas. */
export const pairs: Parameter<readonly string[]> = {
  wanted: `KEY or KEY=VALUE, at most ${PAIRS_MAX} times`,
  parse: (texts) =>
    texts.length <= PAIRS_MAX && texts.every((text) => !text.startsWith("=")) ? texts : undefined,
};

const anyNumber = wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER });

const ownFilters = {
  label: pairs,
  attribute: pairs,
  run: anyNumber,
  healthy: truth,
};

const forms: { readonly [K in ListKind]: ListForm<K> } = {
  tasks: {
    states: Object.keys(enumRows["mesos.v1.TaskState"] ?? {}),
    fields: [
      "id",
      "run",
      "name",
      "state",
      "completed",
      "role",
      "framework",
      "agent",
      "user",
      "executor_id",
      "container_id",
      "parent_container_id",
      "resources",
      "measured",
      "labels",
      "launched",
      "status",
      "statuses",
      "statuses_left_out",
      "used",
    ],
    limitMax: 1_000,
    own: ownFilters,
  },
  agents: {
    states: agentStates.filter((state) => state !== "REMOVED"),
    fields: [
      "id",
      "hostname",
      "state",
      "service",
      "drain",
      "since",
      "obstacle",
      "fleet",
      "off",
      "ip",
      "version",
      "rimrock_version",
      "registered",
      "region",
      "zone",
      "attributes",
      "total",
      "reserved",
      "free",
      "features",
      "holds",
      "yielding",
      "idle_reserved",
      "every_agent",
      "lacks",
      "networks",
      "allowed_capabilities",
      "maintenance",
      "measured",
      ...held,
    ],
    limitMax: 10_000,
    own: { attribute: pairs },
  },
  frameworks: {
    states: frameworkStates,
    fields: [
      "id",
      "name",
      "user",
      "principal",
      "state",
      "since",
      "registered",
      "deadline",
      "roles",
      "suppressed_roles",
      "hostname",
      "webui_url",
      "filters",
      "share",
      "dominant_resource",
      "last_offer",
      ...held,
    ],
    limitMax: 1_000,
    own: { label: pairs },
  },
};

export function listParameters<K extends ListKind>(kind: K) {
  const { states, fields, limitMax, own }: ListForm<K> = forms[kind];
  return {
    state: listOf(stateParameter([...stateGroups[kind], ...states])),
    id: anyText,
    id_prefix: anyText,
    name: anyText,
    text: single(`at most ${TEXT_LENGTH_MAX} characters`, (text) =>
      text.length <= TEXT_LENGTH_MAX ? text : undefined,
    ),
    role: anyText,
    framework: anyText,
    agent: anyText,
    // A parameter that the table lacks has no value, like one that the request lacks.
    ...(own as typeof ownFilters),
    since: moment,
    until: moment,
    sort: sortParameter(kind),
    cursor: single("the 'next' value from the previous page", parseListCursor),
    offset: anyNumber,
    limit: wholeNumber({ min: 0, max: limitMax }),
    fields: listOf(oneOf(fields)),
  };
}

/** `failed` stands for `TASK_FAILED`, and the words of `agentStateWord` for `OBSTRUCTED`. */
export function stateParameter(states: readonly string[]): Parameter<string> {
  const short = (text: string): string => text.toLowerCase().replace(/^(task|operation)_/, "");
  return single(
    `one of ${states.map(short).join(", ")}`,
    (text) =>
      states.find((state) => short(state) === short(text)) ??
      states.find((state) => state === "OBSTRUCTED" && /^(?:unready|disconnected)$/i.test(text)),
  );
}

function sortParameter<K extends ListKind>(kind: K): Parameter<ListSort<K>> {
  const keys: readonly ListSort<K>["by"][] = sortKeys[kind];
  const maps: readonly ListSort<K>["by"][] = sortMaps[kind];
  const names = [...keys, ...maps.map((name) => `${name}.NAME`)].join(", ");
  return single(`one of ${names}, with a leading '-' for descending order`, (text) => {
    const [, minus, name, member = ""] = /^(-?)(\w+)(?:\.(.+))?$/.exec(text) ?? [];
    const by = (member === "" ? keys : maps).find((known) => known === name);
    return by === undefined ? undefined : { by, member, isDescending: minus === "-" };
  });
}

/** `order` names the list and the sort in which the place is valid. */
interface ListCursor extends ListPlace {
  readonly order: string;
}

export function listCursorText({ order, key, tie }: ListCursor): string {
  return base64url.encode(JSON.stringify([order, key, tie]));
}

function parseListCursor(text: string): ListCursor | undefined {
  try {
    const [order, key, tie] = JSON.parse(new TextDecoder().decode(base64url.decode(text)));
    const isValid =
      typeof order === "string" &&
      (typeof key === "string" || Number.isFinite(key)) &&
      Number.isFinite(tie);
    return isValid ? { order, key, tie } : undefined;
  } catch {
    return undefined;
  }
}
