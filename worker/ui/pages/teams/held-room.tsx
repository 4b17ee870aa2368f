/** The agent map, with the room that is held for the queue. */

import { useMemo } from "hono/jsx/dom";
import { formatAmount, formatCount } from "../../../std/readable.ts";
import { search } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { resourceWord } from "../../text/chart.ts";
import { groupAgents, groupings, type HeatAgent, heatFields, heldOn } from "../../text/heat.ts";
import { HeatCanvas, HeatLegend } from "../agents/heat-canvas.tsx";

const AGENTS_MAX = 200;

/** Of a larger cluster, only the agents that keep room. */
async function readAgents() {
  const find = (state: readonly string[]) =>
    search("agents", { state, fields: heatFields, limit: AGENTS_MAX });
  const all = await find(["live", "away"]);
  const isWhole = all.count <= AGENTS_MAX;
  const { agents, count } = isWhole ? all : await find(["held"]);
  return { agents, count, isWhole };
}

export function HeldRoom() {
  const resource = useParameters().get("resource") || "cpus";
  const read = useRead(readAgents, { on: { types: ["agent", "claim"] }, everyMs: 15_000 });
  const show = ({ agents, count, isWhole }: Awaited<ReturnType<typeof readAgents>>) => {
    const holding = agents.filter(({ holds }) => holds);
    const held = holding.reduce((sum, agent) => sum + heldOn(agent, resource), 0);
    const more = isWhole || count === agents.length ? "" : ` (of ${count} that keep room)`;
    const where = `${formatCount(holding.length, "machine")}${more}`;
    return holding.length === 0 ? (
      <Empty>No machine keeps room for waiting work.</Empty>
    ) : (
      <AgentMap agents={agents} resource={resource}>
        {`${formatAmount(resource, held)} ${resourceWord(resource)} kept on ${where}`}
      </AgentMap>
    );
  };
  return (
    <Section
      title="Room kept for waiting work"
      aside={<a href={pageLink("agents", { view: "map" })}>Heat map</a>}
    >
      <Loaded read={read} what="the machines" show={show} />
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
