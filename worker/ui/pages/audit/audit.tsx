/** Who changed what, and who was refused. */

import { ScrollText } from "lucide";
import { shownChange } from "../../../protocol/records/event-text.ts";
import {
  type HistoryEntry,
  type HistoryPage,
  historyParameters,
} from "../../../protocol/records/history.ts";
import { get } from "../../client/api.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  runLink,
  serviceLink,
  teamLink,
} from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Command } from "../../parts/copy.tsx";
import { FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Older } from "../../parts/older.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { Time } from "../../parts/time.tsx";
import { type AuditChange, changeText, wayBack } from "../../text/audit.ts";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn, usersWord } from "../../text/filters.ts";

const names: FilterNames<"GET /history/audit"> = [...historyParameters.audit, "since", "until"];

const columnsOf = (lenders?: readonly string[]): readonly Column<HistoryEntry<"audit">>[] => [
  {
    head: "Time",
    cell: ({ time }) => (
      <span class="muted">
        <Time at={time} />
      </span>
    ),
  },
  {
    head: "User",
    cell: ({ principal = "anonymous", source }) => (
      <span>
        {principal} <small>{source}</small>
      </span>
    ),
  },
  { head: "Call", cell: ({ call }) => <Tag>{call}</Tag> },
  {
    head: "Result",
    kind: "text",
    cell: ({ refusal, changes, left_out }) => (
      <div>
        {refusal && (
          <span>
            <State state="FAILED" word="denied:" /> {refusal}
          </span>
        )}
        {changes.map((change) => (
          <Change change={change} back={wayBack(change, changes, lenders)} />
        ))}
        {left_out && `and ${left_out} more`}
      </div>
    ),
  },
];

export function AuditPage() {
  const parameters = useParameters();
  const filters = filtersIn(parameters, names);
  const asked = { ...filters, cursor: parameters.get("cursor") ?? undefined };
  const read = useRead(() => get("GET /history/audit", asked), {
    keys: [asked],
    on: { types: ["audit"] },
  });
  const roles = useRead(() => get("GET /roles", {}), { on: { types: ["quota"] } });
  const lenders = roles.data?.roles.filter(({ rimrock }) => rimrock.lends).map(({ name }) => name);
  const show = ({ audit }: HistoryPage<"audit">) =>
    audit.length === 0 ? (
      <Empty icon={ScrollText} title="No audit entries">
        {Object.keys(filters).length > 0
          ? "No entry matches these filters."
          : "Changes and denied requests will appear here."}
      </Empty>
    ) : (
      <Table
        label="Audit"
        columns={columnsOf(lenders)}
        rows={audit}
        keyOf={({ event }) => event.time + event.number}
      />
    );
  return (
    <Page
      title="Audit"
      summary="Changes to the cluster and denied requests, with the user or program that made them."
      command={["history", "audit", ...filterFlags(filters)]}
    >
      <FilterBar what="the audit log" names={names} />
      <div class="last-wide">
        <Loaded read={read} what="the audit log" show={show} />
      </div>
      <Older next={read.data?.next} />
    </Page>
  );
}

interface ChangeProps {
  readonly change: AuditChange;
  readonly back: readonly string[] | undefined;
}

function Change({ change, back }: ChangeProps) {
  const [kind = "", id = ""] = change.subject.split(" ");
  const href = new Map([
    ["role", teamLink],
    ["agent", agentLink],
    ["framework", frameworkLink],
    ["service", serviceLink],
    ["job", jobLink],
    ["run", runLink],
  ]).get(kind)?.(id);
  const shown = shownChange(change);
  const subject = shown.subject.replace(/^\w+/, usersWord);
  return (
    <div>
      {href ? <a href={href}>{subject}</a> : subject}: {changeText(shown)}.{" "}
      {back && (
        <small>
          Undo: <Command words={back} />
        </small>
      )}
    </div>
  );
}
