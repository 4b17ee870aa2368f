/** All agents, as a table or as a heat map. Both follow the same filters. */
import "./agents.css";
import { Server } from "lucide";
import { withOff } from "../../../sdk/views/agent.ts";
import { formatAmount } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { get } from "../../client/api.ts";
import { linkWith, navigate, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { FilterBar } from "../../parts/list/filter-bar.tsx";
import { List } from "../../parts/list/list.tsx";
import { useList } from "../../parts/list/use-list.ts";
import { ReadProblem } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { agentsVerdict } from "../../text/agent-verdict.ts";
import { resourceTitle } from "../../text/chart.ts";
import { filterFlags, listFilters } from "../../text/filters.ts";
import { addMachine } from "./add-machine.tsx";
import { agentActions, agentColumns, gpuAgentColumns } from "./columns.tsx";
import { HeatMap } from "./heat-map.tsx";

export function AgentsPage() {
  const list = useList("agents");
  const isMap = useParameters().get("view") === "map";
  const page = list.read.data;
  const states = page && withOff(page.states, page.off);
  const levels = useRead(() => get("GET /series/resources", { since: "1m" }), {
    on: { types: ["task", "agent"] },
  });
  const amounts = Object.entries(levels.data?.resources ?? {})
    .filter(([, { total }]) => total.at(-1))
    .map(([name, { allocated, total }]) => [
      `${resourceTitle(name)} allocated`,
      `${formatAmount(name, allocated.at(-1))} of ${formatAmount(name, total.at(-1))}`,
    ]);
  const columns = levels.data?.resources.gpus?.total.at(-1) ? gpuAgentColumns : agentColumns;
  useActions([
    {
      title: isMap ? "Show the table" : "Show the heat map",
      keys: ["v"],
      run: () => navigate(linkWith({ view: isMap ? "" : "map" })),
    },
  ]);
  const empty =
    Object.keys(list.filters).length > 0 ? (
      <Empty>No machine matches these filters.</Empty>
    ) : (
      <Empty icon={Server} title="No machines">
        Services, jobs and runs need a machine to run on.{" "}
        <button type="button" class="link" onClick={addMachine}>
          Add a machine
        </button>
      </Empty>
    );
  return (
    <Page
      title="Machines"
      summary="An agent is the Rimrock program on a machine. It starts the machine's tasks."
      properties={{ Status: states && agentsVerdict(states), ...Object.fromEntries(amounts) }}
      command={["agent", "list", ...filterFlags(list.filters)]}
      actions={[{ title: "Add a machine", label: "Add a machine…", keys: ["n"], run: addMachine }]}
    >
      <ReadProblem read={levels} what="the cluster's resources" />
      <Tabs label="Machine list views" parameter="view" tabs={{ "": "Table", map: "Heat map" }} />
      {isMap ? (
        <div>
          <FilterBar what="machines" names={listFilters.agents} states={states} />
          <HeatMap filter={list.filters} empty={empty} />
        </div>
      ) : (
        <List list={list} columns={columns} actions={agentActions} empty={empty} />
      )}
    </Page>
  );
}
