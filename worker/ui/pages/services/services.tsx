/** The services, a page at a time. */

import { useEffect, useState } from "hono/jsx/dom";
import { Layers } from "lucide";
import type { ListedService } from "../../../protocol/services/answers.ts";
import { serviceStateViews, serviceTable, troubledStates } from "../../../sdk/views/service.ts";
import { filterWord } from "../../../sdk/views/states.ts";
import { firstLine } from "../../../std/first-line.ts";
import { formatAmounts, formatCount } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { projectIdOf, serviceLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useServices } from "../../client/services.ts";
import { Command } from "../../parts/copy.tsx";
import { Chips, FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { viewColumns } from "../../text/columns.ts";
import type { FilterNames } from "../../text/filters.ts";
import { filterFlags, filtersIn } from "../../text/filters.ts";
import { listVerdict, mainUrl } from "../../text/services.ts";
import { openEditor } from "../service/editor.tsx";
import { ReadyCount, ServiceState, Url } from "../service/state.tsx";

const FILTERS: FilterNames<"GET /services"> = ["text", "state", "group", "role", "label"];

export const columns: readonly Column<ListedService>[] = [
  { head: "State", cell: (service) => <ServiceState service={service} /> },
  { head: "Name", kind: "name", cell: ({ id }) => <a href={serviceLink(id)}>{id}</a> },
  { head: "Ready", cell: (service) => <ReadyCount service={service} /> },
  {
    head: "Per instance",
    kind: "extra",
    cell: ({ resources: { cpus, mem, gpus } }) =>
      formatAmounts({ cpus, mem, ...(gpus && { gpus }) }),
  },
  ...viewColumns(serviceTable, {
    except: [
      "ID",
      "STATE",
      "READY",
      "CPUS",
      "MEM",
      "CHANGED",
      "REASON",
      "KIND",
      "DEPLOYMENT",
      "URLS",
    ],
  }),
  { head: "Updated", kind: "extra", cell: ({ version }) => <Time at={version} /> },
  {
    head: "URL and status",
    kind: "text",
    cell: ({ urls, why, warnings }) => {
      const [url, status] = [mainUrl(urls), firstLine(why) || warnings?.join(" ")];
      return (
        (url || status) && (
          <div>
            {url && <Url url={url} />}
            <div>{status}</div>
          </div>
        )
      );
    },
  },
];

const BY_PROJECT = {
  of: ({ id }: ListedService): string => projectIdOf(id),
  head: (id: string) => (id ? <a href={serviceLink(id)}>{`Project ${id}`}</a> : "No project"),
};

/** A row does not move while the pointer is over the table. */
function ServiceTable({ services }: { readonly services: readonly ListedService[] }) {
  const [held, setHeld] = useState<readonly string[]>([]);
  const place = ({ id }: ListedService) => (held.includes(id) ? held.indexOf(id) : held.length);
  return (
    <div
      class="service-table"
      onPointerEnter={() => setHeld(services.map(({ id }) => id))}
      onPointerLeave={() => setHeld([])}
    >
      <Table
        label="Services"
        columns={columns}
        rows={services.toSorted((a, b) => place(a) - place(b))}
        keyOf={({ id }) => id}
        groups={services.some(({ id }) => projectIdOf(id)) ? BY_PROJECT : undefined}
      />
    </div>
  );
}

export function ServicesPage() {
  const filters = filtersIn(useParameters(), FILTERS);
  const pager = usePager(filters);
  // No event reports that a deployment is stuck: only time makes its service pending.
  const [isDeploying, setIsDeploying] = useState(false);
  const read = useServices(
    "GET /services",
    { ...filters, order: "state", cursor: pager.cursor, limit: 100 },
    isDeploying ? 5_000 : 60_000,
  );
  useEffect(() => setIsDeploying(Boolean(read.data?.states.deploying)), [read.data]);
  const onlyFaults = (): void =>
    setParameters({ state: filters.state ? "" : troubledStates.map(filterWord).join() });
  useActions([
    { title: "Toggle: only services that need attention", keys: ["!"], run: onlyFaults },
  ]);
  const empty =
    Object.keys(filters).length > 0 ? (
      <Empty>
        No service matches <Chips names={FILTERS} />
      </Empty>
    ) : (
      <Empty icon={Layers} title="No services" command={["init", "service"]}>
        A service keeps a program running, and updates it without downtime. Start with an example:
      </Empty>
    );
  return (
    <Page
      title="Services"
      summary={read.data && listVerdict(read.data)}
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
          marks={serviceStateViews}
        />
        <Loaded
          read={read}
          what="the services"
          show={({ services }) =>
            services.length === 0 ? empty : <ServiceTable services={services} />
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
