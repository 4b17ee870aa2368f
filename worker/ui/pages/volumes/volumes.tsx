/** The persistent volumes of services, a page at a time. */

import { HardDrive } from "lucide";
import type { VolumeState } from "../../../protocol/services/volumes.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { volumeStateViews } from "../../../sdk/views/volume.ts";
import { hostOf } from "../../../sdk/volume-operations/names.ts";
import { type MeasuredVolume, usedText, withUsage } from "../../../sdk/volume-usage.ts";
import { formatAmount, formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { agentLink, serviceLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { useStore } from "../../client/store.ts";
import { Chips, FilterBar } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { RowActions } from "../../parts/row-actions.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table, WHOLE_NAME } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { type FilterNames, filterFlags, filtersIn } from "../../text/filters.ts";
import { actionsOf, changes, openNewVolume } from "./actions.tsx";

const FILTERS: FilterNames<"GET /volumes"> = ["text", "state", "service", "agent"];
/** Creating, attaching and deleting a volume make no event. */
const POLL_MS = 5_000;
/** Measuring takes a request to an agent for each volume. */
const MEASURE_MS = 60_000;

const NOTES: { readonly [S in VolumeState]?: string } = {
  idle: "Its instance is not running.",
  kept: "Orphaned until its service is deployed again.",
  detached: "No instance owns it.",
};

const columns: readonly Column<MeasuredVolume>[] = [
  {
    head: "State",
    cell: ({ state }) => <State state={state} mark={stateMark(state, volumeStateViews)} />,
  },
  { head: "Name", kind: "name", cell: ({ name }) => <span style={WHOLE_NAME}>{name}</span> },
  {
    head: "Service",
    cell: ({ service, state, member, shared_by }) => (
      <span>
        {state === "kept" || shared_by ? service : <a href={serviceLink(service)}>{service}</a>}
        {shared_by && " (shared)"}
        {member !== undefined && <span class="muted">{` member ${member}`}</span>}
      </span>
    ),
  },
  { head: "Machine", cell: (volume) => <a href={agentLink(volume.agent_id)}>{hostOf(volume)}</a> },
  { head: "Size", kind: "number", cell: ({ size_mb }) => formatAmount("disk", size_mb) },
  { head: "Used", kind: "number", cell: usedText },
  { head: "Last backup", cell: ({ last_backup: at }) => at && <Time at={at} /> },
  {
    head: "Note",
    kind: "text",
    cell: ({ why, recovery, state }) => why ?? recovery ?? NOTES[state],
  },
  {
    head: "Actions",
    kind: "actions",
    cell: (volume) => <RowActions of={volume.name} actions={actionsOf(volume)} />,
  },
];

export function VolumesPage() {
  const parameters = useParameters();
  const filters = filtersIn(parameters, FILTERS);
  const pager = usePager(filters);
  const query = { ...filters, cursor: pager.cursor, limit: 100 };
  const read = useRead(() => get("GET /volumes", query), {
    keys: [query, useStore(changes)],
    on: { types: ["service"] },
    everyMs: POLL_MS,
  });
  const { count, size_mb = 0, states, volumes = [] } = read.data ?? {};
  const measured = useRead(() => withUsage(operator, volumes), {
    keys: [volumes.map(({ id, state }) => id + state)],
    everyMs: MEASURE_MS,
  });
  const rows = volumes.map((it) => {
    const used_mb = measured.data?.find(({ id }) => id === it.id)?.used_mb;
    return used_mb === undefined ? it : { ...it, used_mb };
  });
  const empty =
    Object.keys(filters).length > 0 ? (
      <Empty>
        No volume matches <Chips names={FILTERS} />
      </Empty>
    ) : (
      <Empty icon={HardDrive} title="No volumes">
        A volume keeps a service's data when its instance restarts. To get one, add{" "}
        <code>{"volumes: [{name: data, size: 1G}]"}</code> to a service.
      </Empty>
    );
  return (
    <Page
      title="Volumes"
      summary={
        count ? `${formatCount(count, "volume")}, ${formatAmount("disk", size_mb)} reserved` : ""
      }
      command={["volume", "list", ...filterFlags(filtersIn(parameters, ["service", "agent"]))]}
      actions={[
        { label: "New volume…", title: "Create a volume", keys: ["n"], run: openNewVolume },
      ]}
    >
      <FilterBar what="volumes" names={FILTERS} states={states} marks={volumeStateViews} />
      <Loaded
        read={read}
        what="the volumes"
        show={() =>
          volumes.length === 0 ? (
            empty
          ) : (
            <Table label="Volumes" columns={columns} rows={rows} keyOf={({ id }) => id} />
          )
        }
      />
      {pager.buttons(read)}
    </Page>
  );
}
