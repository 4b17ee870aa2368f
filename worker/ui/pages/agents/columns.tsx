/** The columns of the table of agents, and the keys of its rows. */
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { formatAmount, formatNumber } from "../../../std/readable.ts";
import { agentLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { Bar } from "../../parts/bar.tsx";
import { Id } from "../../parts/copy.tsx";
import type { ListColumn } from "../../parts/list/list.tsx";
import type { RowAction } from "../../parts/list/list-keys.ts";
import { notify } from "../../parts/notice.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { agentVerdict } from "../../text/agent-verdict.ts";
import { measuredOn } from "../../text/heat.ts";
import { serviceActions } from "../agent/service-actions.tsx";

export const agentColumns: readonly ListColumn<ListedAgent>[] = [
  {
    head: "Host",
    kind: "name",
    width: "4.6fr",
    sort: "name",
    cell: ({ id, hostname }) => (
      <a href={agentLink(id)} title={hostname}>
        {hostname || id}
      </a>
    ),
  },
  { head: "ID", kind: "extra", width: "120px", cell: ({ id }) => <Id id={id} /> },
  { head: "State", width: "116px", sort: "state", cell: ({ state }) => <State state={state} /> },
  {
    head: "Zone or rack",
    kind: "extra",
    width: "84px",
    cell: ({ zone, attributes }) => zone ?? attributes.zone ?? attributes.rack,
  },
  {
    head: "Tasks",
    kind: "number",
    width: "60px",
    sort: "-tasks",
    cell: ({ tasks }) => formatNumber(tasks),
  },
  { head: "CPUs", kind: "text", width: "2.8fr", ...amount("cpus") },
  { head: "Memory", kind: "extra", width: "4fr", ...amount("mem") },
  { head: "Disk", kind: "extra", width: "4fr", ...amount("disk") },
  {
    head: "Joined",
    kind: "extra",
    width: "84px",
    sort: "-registered",
    cell: ({ registered }) => <Time at={registered} />,
  },
];

function amount(name: string): Pick<ListColumn<ListedAgent>, "sort" | "cell"> {
  return {
    sort: `-allocated.${name}`,
    cell: (agent) =>
      agent.total[name] && (
        <span class={name === "cpus" ? "agents-amount" : "agents-amount sized"}>
          <Bar
            name={name}
            total={agent.total[name]}
            allocated={agent.allocated[name]}
            offered={agent.offered[name]}
            measured={measuredOn(agent, name)}
          />
          <span>
            {formatAmount(name, agent.allocated[name])}{" "}
            <small>/ {formatAmount(name, agent.total[name])}</small>
          </span>
        </span>
      ),
  };
}

export const agentActions: readonly RowAction<ListedAgent>[] = [
  {
    title: "Open the selected agent's log",
    key: "l",
    run: ({ id }) => navigate(agentLink(id, { tab: "log" })),
  },
  { title: "Drain the selected agent", ...serviceKey("D") },
  { title: "Deactivate or reactivate the selected agent", ...serviceKey("C") },
];

function serviceKey(key: string): Omit<RowAction<ListedAgent>, "title"> {
  const run = (agent: ListedAgent): void => {
    const action = serviceActions(agent).find(({ keys }) => keys?.includes(key));
    if (action) action.run();
    else notify(agentVerdict(agent));
  };
  return { key, run };
}
