/** The columns of the table of agents, and the keys of its rows. */

import { GPU_SHARE } from "../../../protocol/agents/gpu-attributes.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { agentWord, shownState } from "../../../sdk/views/agent.ts";
import { gpusText } from "../../../sdk/views/resources.ts";
import { formatAmount, formatNumber } from "../../../std/readable.ts";
import { agentLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { Bar } from "../../parts/bar.tsx";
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
    head: "Machine",
    kind: "name",
    width: "3fr",
    sort: "name",
    cell: ({ id, hostname }) => (
      <a href={agentLink(id)} title={hostname}>
        {hostname || id}
      </a>
    ),
  },
  {
    head: "State",
    width: "110px",
    sort: "state",
    cell: (agent) => <State state={shownState(agent)} word={agentWord(agent)} />,
  },
  {
    head: "Zone or rack",
    kind: "extra",
    width: "84px",
    cell: ({ zone, attributes }) => zone ?? attributes.zone ?? attributes.rack,
  },
  {
    head: "Tasks",
    kind: "number",
    width: "48px",
    sort: "-tasks",
    cell: ({ tasks }) => formatNumber(tasks),
  },
  { head: "CPU", kind: "text", width: "3.2fr", ...amount("cpus") },
  { head: "Memory", kind: "extra", width: "4fr", ...amount("mem") },
  { head: "Disk", kind: "extra", width: "4fr", ...amount("disk") },
  {
    head: "Version",
    kind: "extra",
    width: "56px",
    cell: ({ rimrock_version }) => rimrock_version,
  },
  {
    head: "Joined",
    kind: "extra",
    width: "84px",
    sort: "-registered",
    cell: ({ registered }) => <Time at={registered} />,
  },
];

/** For clusters with GPUs, in place of the disk. */
export const gpuAgentColumns = agentColumns.map(
  (column): ListColumn<ListedAgent> =>
    column.head !== "Disk"
      ? column
      : {
          head: "GPUs (allocated)",
          kind: "text",
          width: "5fr",
          sort: "-allocated.gpus",
          cell: ({ total, allocated, attributes }) => {
            const text = gpusText(total.gpus, attributes, total[GPU_SHARE]);
            return (
              text && (
                <span>
                  {text} <small>({(allocated.gpus ?? 0) + (allocated[GPU_SHARE] ?? 0)})</small>
                </span>
              )
            );
          },
        },
);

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
            {partOf(name, agent)} <small>/ {formatAmount(name, agent.total[name])}</small>
          </span>
        </span>
      ),
  };
}

/** Without its unit if the total has the same. */
function partOf(name: string, { allocated, total }: ListedAgent): string {
  const unit = formatAmount(name, total[name]).replace(/^\S*/, "");
  return formatAmount(name, allocated[name]).replace(unit, "");
}

export const agentActions: readonly RowAction<ListedAgent>[] = [
  {
    title: "Open the selected machine's log",
    key: "l",
    run: ({ id }) => navigate(agentLink(id, { tab: "log" })),
  },
  { title: "Drain the selected machine", ...serviceKey("D") },
  { title: "Deactivate or reactivate the selected machine", ...serviceKey("C") },
];

function serviceKey(key: string): Omit<RowAction<ListedAgent>, "title"> {
  const run = (agent: ListedAgent): void => {
    const action = serviceActions(agent).find(({ keys }) => keys?.includes(key));
    if (action) action.run();
    else notify(agentVerdict(agent));
  };
  return { key, run };
}
