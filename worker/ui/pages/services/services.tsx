/** The services, a page at a time. */

import type { ListedService } from "../../../protocol/services/answers.ts";
import { troubledStates } from "../../../sdk/attention/services.ts";
import { formatAmount, formatCount, formatNumber } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { serviceLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useServices } from "../../client/services.ts";
import { Command } from "../../parts/copy.tsx";
import { Chips, FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn } from "../../text/filters.ts";
import { listVerdict, serviceMarks } from "../../text/services.ts";
import { openEditor } from "../service/editor.tsx";

const FILTERS: FilterNames<"GET /services"> = ["text", "state", "group", "role", "label"];

const columns: readonly Column<ListedService>[] = [
  {
    head: "State",
    cell: ({ state }) => <span class={`mark ${serviceMarks[state]}`}>{state}</span>,
  },
  { head: "Name", kind: "name", cell: ({ id }) => <a href={serviceLink(id)}>{id}</a> },
  {
    head: "Ready",
    kind: "number",
    cell: ({ counts }) => `${formatNumber(counts.ready)} of ${formatNumber(counts.wanted)}`,
  },
  {
    head: "Per instance",
    kind: "extra",
    cell: ({ resources: { cpus, mem } }) =>
      `${formatAmount("cpus", cpus)} cpus, ${formatAmount("mem", mem)}`,
  },
  { head: "Role", kind: "extra", cell: ({ role }) => role },
  { head: "Updated", kind: "extra", cell: ({ version }) => <Time at={version} /> },
  { head: "Reason", kind: "text", cell: ({ why, warnings }) => why ?? warnings?.join(" ") },
];

export function ServicesPage() {
  const filters = filtersIn(useParameters(), FILTERS);
  const pager = usePager(filters);
  const read = useServices(
    "GET /services",
    { ...filters, cursor: pager.cursor, limit: 100 },
    60_000,
  );
  const onlyFaults = (): void =>
    setParameters({ state: filters.state ? "" : troubledStates.join() });
  useActions([
    { title: "Toggle: only services that need attention", keys: ["!"], run: onlyFaults },
  ]);
  const empty =
    Object.keys(filters).length > 0 ? (
      <Empty>
        No service matches <Chips names={FILTERS} />
      </Empty>
    ) : (
      <Empty command={["init", "service"]}>No services yet.</Empty>
    );
  return (
    <Page
      title="Services"
      heading={read.data && listVerdict(read.data)}
      command={["service", "list", ...filterFlags(filters)]}
      actions={[
        { label: "New service…", title: "Create a service", keys: ["n"], run: () => openEditor() },
      ]}
    >
      <div class="with-reasons">
        <FilterBar
          what="services"
          names={FILTERS}
          states={read.data?.states}
          marks={serviceMarks}
        />
        <Loaded
          read={read}
          what="the services"
          show={({ services }) =>
            services.length === 0 ? (
              empty
            ) : (
              <Table label="Services" columns={columns} rows={services} keyOf={({ id }) => id} />
            )
          }
        />
        {pager.buttons(read)}
        <div>
          {read.data?.strays && (
            <p class="warning">
              {`Found ${formatCount(read.data.strays, "orphaned task or volume", "orphaned tasks or volumes")} (not owned by any service instance). `}
              <Command words={["service", "orphans"]} />
            </p>
          )}
        </div>
      </div>
    </Page>
  );
}
