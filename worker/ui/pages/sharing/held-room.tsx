/** The agent map, with the room that is held for the queue. */

import { useMemo } from "hono/jsx/dom";
import { formatAmount, formatCount } from "../../../std/readable.ts";
import { search } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { resourceWord } from "../../text/chart.ts";
import { groupAgents, groupings, type HeatAgent, heatFields, heldOn } from "../../text/heat.ts";
import { HeatCanvas, HeatLegend } from "../agents/heat-canvas.tsx";

const AGENTS_MAX = 200;

/** Of a larger cluster, only the agents that hold room. */
async function readAgents() {
  const find = (state: readonly string[]) =>
    search("agents", { state, fields: heatFields, limit: AGENTS_MAX });
  const all = await find(["live", "away"]);
  const isWhole = all.count <= AGENTS_MAX;
  const { agents, count } = isWhole ? all : await find(["held"]);
  return { agents, count, isWhole };
}

export function HeldRoom({ resource }: { readonly resource: string }) {
  const read = useRead(readAgents, { on: { types: ["agent", "claim"] }, everyMs: 15_000 });
  const show = ({ agents, count, isWhole }: Awaited<ReturnType<typeof readAgents>>) => {
    const holding = agents.filter(({ holds }) => holds);
    const held = holding.reduce((sum, agent) => sum + heldOn(agent, resource), 0);
    const more = isWhole || count === agents.length ? "" : ` (of ${count} that hold room)`;
    const where = `${formatCount(holding.length, "agent")}${more}`;
    return holding.length === 0 ? (
      <Empty>No agent is holding room for work in the queue.</Empty>
    ) : (
      <AgentMap agents={agents} resource={resource}>
        {`${formatAmount(resource, held)} ${resourceWord(resource)} held on ${where}`}
      </AgentMap>
    );
  };
  return (
    <Section title="Held room" aside={<a href={pageLink("agents", { view: "map" })}>Agent map</a>}>
      <Loaded read={read} what="the agents" show={show} />
    </Section>
  );
}

interface AgentMapProps {
  readonly agents: readonly HeatAgent[];
  readonly resource: string;
  readonly children: string;
}

function AgentMap({ agents, resource, children }: AgentMapProps) {
  const groups = useMemo(() => groupAgents(agents, groupings(agents)[0] ?? "state"), [agents]);
  return (
    <div class="heat-panel">
      <HeatCanvas groups={groups} scale={{ resource, measure: "asked" }} />
      <HeatLegend>
        <span class="heat-note">{children}</span>
      </HeatLegend>
    </div>
  );
}
