/** All agents, as a table or as a heat map. Both follow the same filters. */
import "./agents.css";
import { useActions } from "../../client/actions.ts";
import { linkWith, navigate, useParameters } from "../../client/location.ts";
import { FilterBar } from "../../parts/list/filter-bar.tsx";
import { List } from "../../parts/list/list.tsx";
import { useList } from "../../parts/list/use-list.ts";
import { Empty, Page } from "../../parts/page.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { agentsVerdict } from "../../text/agent-verdict.ts";
import { filterFlags, listFilters } from "../../text/filters.ts";
import { addMachine } from "./add-machine.tsx";
import { agentActions, agentColumns } from "./columns.tsx";
import { HeatMap } from "./heat-map.tsx";

export function AgentsPage() {
  const list = useList("agents");
  const isMap = useParameters().get("view") === "map";
  const states = list.read.data?.states;
  useActions([
    {
      title: isMap ? "Show the table" : "Show the heat map",
      keys: ["v"],
      run: () => navigate(linkWith({ view: isMap ? "" : "map" })),
    },
  ]);
  const empty =
    Object.keys(list.filters).length > 0 ? (
      <Empty>No agent matches these filters.</Empty>
    ) : (
      <Empty>
        No machine has joined yet.{" "}
        <button type="button" class="link" onClick={addMachine}>
          Add a machine
        </button>
      </Empty>
    );
  return (
    <Page
      title="Agents"
      heading={states && agentsVerdict(states)}
      command={["agent", "list", ...filterFlags(list.filters)]}
      actions={[{ title: "Add a machine", label: "Add a machine…", keys: ["n"], run: addMachine }]}
    >
      <Tabs label="Agent list views" parameter="view" tabs={{ "": "Table", map: "Heat map" }} />
      {isMap ? (
        <div>
          <FilterBar what="agents" names={listFilters.agents} states={states} />
          <HeatMap filter={list.filters} empty={empty} />
        </div>
      ) : (
        <List list={list} columns={agentColumns} actions={agentActions} empty={empty} />
      )}
    </Page>
  );
}
