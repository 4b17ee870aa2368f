/** The columns of `rimrock history`. */

import { shownChange } from "../../../../worker/protocol/records/event-text.ts";
import type { HistoryEntry, HistoryKind } from "../../../../worker/protocol/records/history.ts";
import type {
  AgentRef,
  AuditRecord,
  OperationRecord,
  TaskRecord,
} from "../../../../worker/protocol/records/records.ts";
import { statusText } from "../../../../worker/protocol/records/status-text.ts";
import { shownName } from "../../toolkit/lookup/task-aliases.ts";
import type { CsvCell } from "../../toolkit/terminal/csv.ts";
import { type Amounts, amountsText, span } from "../../toolkit/terminal/print.ts";

export interface HistoryView<K extends HistoryKind> {
  readonly summary: string;
  /** Flags. */
  readonly example: string;
  readonly columns: Readonly<Record<string, (entry: HistoryEntry<K>) => string>>;
  readonly short?: HistoryView<K>["columns"];
  readonly csv: Readonly<Record<string, (entry: HistoryEntry<K>) => CsvCell>>;
}

const time = ({ event }: HistoryEntry): string => event.time;
const verb = ({ event }: HistoryEntry): string => event.type.replace(/^\w+\./, "");
const host = ({ agent }: { readonly agent: AgentRef }): string => agent.hostname ?? agent.id;

/** A column for each of these fields. */
function plain<const F extends string>(...fields: F[]) {
  return Object.fromEntries(
    fields.map((field) => [
      field,
      (entry: { readonly [_ in F]?: CsvCell }): CsvCell => entry[field],
    ]),
  );
}

function amounts<F extends string>(field: F) {
  const names = ["cpus", "mem", "disk", "gpus"];
  return Object.fromEntries(
    names.map((name) => [name, (entry: Record<F, Amounts>) => entry[field][name] ?? 0]),
  );
}

type Placed = Pick<OperationRecord, "framework" | "agent">;

const place = {
  framework_id: ({ framework }: Placed) => framework?.id,
  framework: ({ framework }: Placed) => framework?.name,
  principal: ({ framework }: Placed) => framework?.principal,
  agent_id: ({ agent }: Placed) => agent.id,
  agent: ({ agent }: Placed) => agent.hostname,
};

export const historyViews: { readonly [K in HistoryKind]: HistoryView<K> } = {
  tasks: {
    summary: "List finished tasks and their final states",
    example: "--state failed --team web",
    columns: {
      TIME: time,
      ID: ({ id }) => id,
      NAME: ({ name }) => name,
      STATE: ({ state }) => state,
      DURATION: (task) => {
        const seconds = secondsTaken(task);
        return seconds === undefined ? "-" : span(seconds);
      },
      FRAMEWORK: ({ framework }) => framework.name,
      AGENT: host,
      MESSAGE: ({ status }) => statusText(status) ?? "",
    },
    short: { NAME: shownName },
    csv: {
      time,
      ...plain("id", "name", "state", "role", "launched"),
      seconds: secondsTaken,
      ...place,
      ...amounts("resources"),
      cpu_seconds: ({ used }) => used?.cpu_seconds,
      mem_seconds: ({ used }) => used?.mem_seconds,
      mem_peak: ({ used }) => used?.mem_peak,
      exit_code: ({ status }) => status?.exit_code,
      source: ({ status }) => status?.source,
      reason: ({ status }) => status?.reason,
      message: ({ status }) => status?.message,
      labels: ({ labels }) => labels && JSON.stringify(labels),
    },
  },
  frameworks: {
    summary: "List when frameworks registered, disconnected and were removed",
    example: "--type framework.removed",
    columns: {
      TIME: time,
      EVENT: verb,
      NAME: ({ name }) => name,
      ROLES: ({ roles }) => roles.join(","),
      PRINCIPAL: ({ principal }) => principal ?? "-",
      ID: ({ id }) => id,
    },
    csv: {
      time,
      event: verb,
      ...plain("id", "name", "state", "user", "principal", "hostname", "registered"),
      roles: ({ roles }) => roles.join(" "),
    },
  },
  agents: {
    summary: "List when agents joined, became unreachable, were drained and left",
    example: "--type agent.unreachable",
    columns: {
      TIME: time,
      EVENT: verb,
      HOST: ({ hostname }) => hostname,
      STATE: ({ state, obstacle }) => (obstacle ? `${state}: ${obstacle}` : state),
      ID: ({ id }) => id,
    },
    csv: {
      time,
      event: verb,
      ...plain("id", "hostname", "state", "obstacle", "ip", "version", "region", "zone"),
      ...amounts("total"),
      attributes: ({ attributes }) => JSON.stringify(attributes),
    },
  },
  operations: {
    summary: "List completed operations on resource reservations and volumes",
    example: "--call RESERVE",
    columns: {
      TIME: time,
      TYPE: ({ type }) => type,
      STATE: ({ state }) => state,
      BY: ({ framework }) => framework?.name ?? "an operator",
      AGENT: host,
      ROLES: ({ roles }) => roles.join(","),
      RESOURCES: ({ resources }) => amountsText(resources),
      MESSAGE: ({ message }) => message ?? "",
    },
    csv: {
      time,
      ...plain("uuid", "id", "type", "state", "message"),
      ...place,
      roles: ({ roles }) => roles.join(" "),
      ...amounts("resources"),
    },
  },
  audit: {
    summary: "Search the long-term audit log of changes and denied requests",
    example: "--user alice",
    columns: {
      TIME: (entry) => entry.time,
      WHO: ({ principal }) => principal ?? "-",
      FROM: ({ source }) => source ?? "-",
      CALL: ({ call }) => call,
      WHAT: auditText,
    },
    csv: {
      ...plain("time", "principal", "source", "credential", "call", "refusal", "left_out"),
      changes: ({ changes }) => JSON.stringify(changes),
    },
  },
};

function secondsTaken({ launched, status }: TaskRecord): number | undefined {
  if (launched === undefined || status === undefined) return undefined;
  // The two times come from different clocks.
  return Math.max(Date.parse(status.time) - Date.parse(launched), 0) / 1_000;
}

const CHANGES_SHOWN = 3;

function auditText({ refusal, changes, left_out = 0 }: AuditRecord): string {
  if (refusal !== undefined) return `denied: ${refusal}`;
  const shown = changes
    .slice(0, CHANGES_SHOWN)
    .map(shownChange)
    .map(
      ({ subject, field, before = "-", after = "-" }) =>
        `${subject}: ${field} ${before} → ${after}`,
    );
  const more = changes.length - shown.length + left_out;
  return [...shown, ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
}
