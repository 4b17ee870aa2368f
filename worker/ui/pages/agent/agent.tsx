/** One agent: its key facts, what can be done with it, and its views. */

import "./agent.css";
import { Server } from "lucide";
import { AGENT_LOG_PATH } from "../../../protocol/files/task-output.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { sameMachine } from "../../../sdk/maintenance.ts";
import { agentWord, shownState } from "../../../sdk/views/agent.ts";
import { formatNumber } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { search } from "../../client/api.ts";
import { agentLink, pageLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { copy, Id } from "../../parts/copy.tsx";
import { EventList } from "../../parts/event-list.tsx";
import { TaskList } from "../../parts/list/task-list.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { fileAt } from "../../parts/log/files.ts";
import { LogView } from "../../parts/log/log-view.tsx";
import { Empty, Page, type PageAction, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";
import { Why } from "../../parts/why.tsx";
import { usePlan } from "../maintenance/plan.ts";
import { scheduleMaintenance } from "../maintenance/schedule-dialog.tsx";
import { operandOf } from "./operand.ts";
import { serviceActions } from "./service-actions.tsx";
import { Summary } from "./summary.tsx";

const TABS = { "": "Summary", tasks: "Tasks", offers: "Offers", log: "Log", events: "Events" };

export function AgentPage({ ids: [name = ""] }: { readonly ids: readonly string[] }) {
  const read = useRead(() => search("agents", { agent: name, sort: "-registered", limit: 1 }), {
    keys: [name],
    on: { agent: name },
    everyMs: 60_000,
  });
  const tab = useParameters().get("tab") ?? "";
  const agent = read.data?.agents[0];
  const id = agent?.id ?? name;
  const window = usePlan().data?.find(
    ({ machines }) => agent && machines.some((machine) => sameMachine(machine.id, agent)),
  );
  useActions([
    {
      title: "Show the agent's log",
      keys: ["l"],
      run: () => navigate(agentLink(name, { tab: "log" })),
    },
    { title: "Show the machine's summary", keys: ["d"], run: () => navigate(agentLink(name)) },
    { title: "Copy the machine's ID", keys: ["c"], run: () => copy(id) },
  ]);
  const operand = agent ? operandOf(agent) : name;
  const commands = new Map([
    ["tasks", ["task", "list", "--agent"]],
    ["offers", ["why", "agent"]],
    ["log", ["agent", "logs", "-f"]],
    ["events", ["events", "--agent"]],
  ]);
  return (
    <Page
      title={agent?.hostname || name}
      badge={agent && <State state={shownState(agent)} word={agentWord(agent)} />}
      properties={agent && propertiesOf(agent)}
      command={[...(commands.get(tab) ?? ["agent", "show"]), operand]}
      actions={agent ? [...(window ? [] : scheduleAction(agent)), ...serviceActions(agent)] : []}
    >
      <div>
        {window && (
          <p class="warning">
            This machine is scheduled for <a href={pageLink("maintenance")}>maintenance</a>,
            starting <Time at={window.startMs} />. To drain it, unschedule the maintenance first.
          </p>
        )}
      </div>
      <Tabs label="Machine views" parameter="tab" tabs={TABS} />
      <Loaded
        read={read}
        what="the machine"
        show={() => <div key={tab}>{viewOf(tab, id, agent)}</div>}
      />
    </Page>
  );
}

function propertiesOf(agent: ListedAgent) {
  const { id, state, since, tasks, ip, region, zone, attributes, registered } = agent;
  return {
    Tasks: formatNumber(tasks),
    "In this state since": since && state !== "DRAINED" && <Time at={since} />,
    Fleet: agent.fleet && <a href={pageLink("fleets")}>{agent.fleet}</a>,
    Address: ip,
    Region: region,
    Zone: zone ?? attributes.zone,
    Rack: attributes.rack,
    Version: agent.rimrock_version,
    Joined: <Time at={registered} />,
    ID: <Id id={id} />,
  };
}

/** A removed agent still has tasks and events. */
function viewOf(tab: string, id: string, agent: ListedAgent | undefined) {
  if (tab === "tasks") return <TaskList filter={{ agent: id }} />;
  if (tab === "events") return <EventList filter={{ agent: id }} limit={100} />;
  if (!agent)
    return (
      <Empty icon={Server} title="Machine not found">
        The machine was removed, the ID is wrong, or you do not have permission to view it. See{" "}
        <a href={agentLink(id, { tab: "events" })}>its events</a> or{" "}
        <a href={pageLink("agents")}>all machines</a>.
      </Empty>
    );
  if (tab === "offers" && agent.state !== "GONE")
    return (
      <Section title="Resource offers to frameworks">
        <Why question={{ agent: id }} />
      </Section>
    );
  if (tab !== "log") return <Summary agent={agent} />;
  if (agent.state === "GONE")
    return (
      <Empty>
        This machine is gone. The log is still on its disk, in <code>meta/log</code> under the
        agent's work directory.
      </Empty>
    );
  return <LogView files={[fileAt({ agentId: id, path: AGENT_LOG_PATH })]} />;
}

/** Draining and maintenance exclude each other. */
function scheduleAction({ hostname, ip, drain }: ListedAgent): readonly PageAction[] {
  if (ip === undefined || drain) return [];
  return [
    {
      title: `Schedule maintenance of ${hostname}`,
      label: "Maintenance…",
      isRare: true,
      run: () => scheduleMaintenance({ machines: [{ hostname, ip }] }),
    },
  ];
}
