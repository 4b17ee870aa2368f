/** The cluster's events, and the webhooks that pass them on. */

import { Webhook } from "lucide";
import { newsTypes } from "../../../protocol/records/events.ts";
import type { ListedHook } from "../../../protocol/records/hooks.ts";
import { formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { EventTable } from "../../parts/event-list.tsx";
import { FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Older } from "../../parts/older.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";
import type { FilterNames } from "../../text/filters.ts";
import { type Filters, filterFlags, filtersIn } from "../../text/filters.ts";

const names: FilterNames<"GET /events/search"> = [
  "types",
  "role",
  "framework",
  "agent",
  "task",
  "since",
];

/** Frameworks update themselves whenever they begin or cease to want offers. */
const USUAL = newsTypes.filter((type) => type !== "framework.updated");

const KINDS = {
  "": "All",
  service: "Services",
  job: "Jobs",
  run: "Runs",
  task: "Tasks",
  agent: "Machines",
  claim: "Waiting work",
};

export function EventsPage() {
  const parameters = useParameters();
  const filters = filtersIn(parameters, names);
  const { types: type = [], ...others } = filters;
  const isHooks = parameters.get("tab") === "hooks";
  return (
    <Page
      title="Events"
      summary="Newest first. Offers, usage and framework updates are hidden unless you filter by their type."
      command={
        isHooks ? ["hook", "list"] : ["events", "--follow", ...filterFlags({ type, ...others })]
      }
    >
      <Tabs label="Views" parameter="tab" tabs={{ "": "Events", hooks: "Webhooks" }} />
      <div>
        {isHooks ? <Hooks /> : <Events filters={filters} cursor={parameters.get("cursor")} />}
      </div>
    </Page>
  );
}

function Events({
  filters,
  cursor,
}: {
  readonly filters: Filters;
  readonly cursor: string | null;
}) {
  const types = (filters.types ?? USUAL).join();
  const { role, framework, agent, task } = Object.fromEntries(
    Object.entries(filters).map(([name, [value]]) => [name, value]),
  );
  const asked = { ...filters, types: [types], cursor: cursor ?? undefined };
  const read = useRead(() => get("GET /events/search", asked), {
    keys: [filters, cursor],
    on: { types: cursor ? [] : types.split(/\s*,\s*/), role, framework, agent, task },
    everyMs: /(?:^|,)\s*offer/.test(types) ? 10_000 : undefined,
  });
  return (
    <div>
      <FilterBar what="events" names={names}>
        <Tabs label="Kinds" parameter="types" tabs={KINDS} />
      </FilterBar>
      <Loaded read={read} what="the events" show={(page) => <EventTable {...page} />} />
      <Older next={read.data?.next} />
    </div>
  );
}

const hookColumns: readonly Column<ListedHook>[] = [
  { head: "State", cell: ({ state }) => <State state={state} /> },
  { head: "Name", kind: "name", cell: ({ name }) => name },
  { head: "Sends", kind: "text", cell: ({ types, origin }) => `${types.join(", ")} to ${origin}` },
  { head: "Last delivered", cell: ({ last_delivered }) => <Time at={last_delivered} /> },
  { head: "Owner", cell: ({ owner, cluster_owned }) => (cluster_owned ? "the cluster" : owner) },
  { head: "Expires", cell: ({ expires }) => expires && <Time at={expires} /> },
  {
    head: "Problem",
    kind: "text",
    cell: ({ disabled, failure, rejected }) =>
      disabled?.reason ??
      failure?.problem ??
      (rejected && `dropped ${formatCount(rejected.count, "event")}: ${rejected.problem}`),
  },
];

function Hooks() {
  const read = useRead(() => get("GET /hooks", {}), { on: { types: ["hook"] }, everyMs: 15_000 });
  const none = (
    <Empty
      icon={Webhook}
      title="No webhooks"
      command={["hook", "create", "URL", "--on", "task.failed"]}
    >
      A webhook sends events to a URL of your choice.
    </Empty>
  );
  return (
    <Loaded
      read={read}
      what="the webhooks"
      show={({ hooks }) =>
        hooks.length === 0 ? (
          none
        ) : (
          <Table label="Webhooks" columns={hookColumns} rows={hooks} keyOf={({ name }) => name} />
        )
      }
    />
  );
}
