/** The heat map with its choices, its legend, and a table as its text. */

import { type Child, useEffect, useMemo, useState } from "hono/jsx/dom";
import type { ListFilter } from "../../../protocol/records/lists.ts";
import { formatAmount, formatNumber } from "../../../std/readable.ts";
import { allAgents } from "../../client/all-agents.ts";
import { linkWith, setParameters, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { resourceNames } from "../../text/agent-verdict.ts";
import { resourceWord } from "../../text/chart.ts";
import {
  attributeOf,
  groupAgents,
  groupings,
  HEAT_STEPS,
  type HeatAgent,
  type HeatGroup,
  heatFields,
  heatOf,
  MEASURE_WORDS,
  measures,
  stepOf,
  sumHeat,
} from "../../text/heat.ts";
import { HeatCanvas, HeatLegend, type HeatProps } from "./heat-canvas.tsx";

/** A larger map is too costly to read again for every task. */
const LIVE_AGENTS_MAX = 500;

export function HeatMap({ filter, empty }: { readonly filter: ListFilter; readonly empty: Child }) {
  const [isSmall, setSmall] = useState(false);
  const read = useRead(() => allAgents({ ...filter, fields: heatFields }), {
    keys: [filter],
    on: { types: isSmall ? ["agent", "task", "claim"] : ["agent"] },
    everyMs: isSmall ? 60_000 : 120_000,
  });
  useEffect(
    () => setSmall(read.data !== undefined && read.data.length <= LIVE_AGENTS_MAX),
    [read.data],
  );
  return (
    <Loaded
      read={read}
      what="the heat map"
      show={(agents) =>
        agents.length === 0 ? (
          empty
        ) : (
          <ChosenMap agents={agents}>
            <span class="heat-note">
              Updated <Time at={read.readMs} />.{" "}
              <button type="button" class="link" onClick={read.refresh}>
                Refresh
              </button>
            </span>
          </ChosenMap>
        )
      }
    />
  );
}

function ChosenMap({
  agents,
  children,
}: {
  readonly agents: readonly HeatAgent[];
  readonly children?: Child;
}) {
  const parameters = useParameters();
  const ways = useMemo(() => groupings(agents), [agents]);
  const resources = useMemo(() => resourceNames(agents.map(({ total }) => total)), [agents]);
  const by = parameters.get("by") ?? ways[0] ?? "state";
  const resource = parameters.get("resource") ?? "cpus";
  const measure = measures.find((name) => name === parameters.get("measure")) ?? "asked";
  const groups = useMemo(() => groupAgents(agents, by), [agents, by]);
  return (
    <div>
      <div class="controls heat-choices">
        <Choice label="Group by" parameter="by" chosen={by} values={ways} />
        <Choice label="Resource" parameter="resource" chosen={resource} values={resources} />
        <Choice
          label="Show"
          parameter="measure"
          chosen={measure}
          values={measures}
          words={MEASURE_WORDS}
        />
      </div>
      <HeatLegend>
        <span>
          <i class="heat-unknown" />
          no data
        </span>
        {children}
      </HeatLegend>
      <HeatCanvas groups={groups} scale={{ resource, measure }} />
      <Section
        title="Totals by group"
        aside={
          <small>
            Number of machines by percentage of {resourceWord(resource)}{" "}
            {MEASURE_WORDS.get(measure)}
          </small>
        }
      >
        <GroupTable groups={groups} scale={{ resource, measure }} by={by} />
      </Section>
    </div>
  );
}

interface ChoiceProps {
  readonly label: string;
  readonly parameter: string;
  readonly chosen: string;
  readonly values: readonly string[];
  /** For values that are not shown as they are. */
  readonly words?: ReadonlyMap<string, string>;
}

function Choice({ label, parameter, chosen, values, words }: ChoiceProps) {
  return (
    <label>
      {label}{" "}
      <select value={chosen} onInput={(event) => setParameters({ [parameter]: fieldValue(event) })}>
        {[...new Set([...values, chosen])].map((value) => (
          <option key={value} value={value} selected={value === chosen}>
            {words?.get(value) ?? attributeOf(value) ?? resourceWord(value)}
          </option>
        ))}
      </select>
    </label>
  );
}

function GroupTable({ groups, scale, by }: HeatProps & { readonly by: string }) {
  const attributes = useParameters().getAll("attribute");
  const attribute = attributeOf(by);
  const filterOf = (value: string) =>
    attribute
      ? { attribute: [...new Set([...attributes, `${attribute}=${value}`])] }
      : { [by === "state" ? by : "text"]: value };
  const count = (head: string, test: (agent: HeatAgent) => boolean): Column<HeatGroup> => ({
    head,
    kind: "number",
    cell: ({ agents }) => agents.some(test) && formatNumber(agents.filter(test).length),
  });
  const sum = (head: string, field: "amount" | "total"): Column<HeatGroup> => ({
    head,
    kind: "number",
    cell: ({ agents }) => {
      const heat = sumHeat(agents, scale);
      return heat.amount === undefined ? "–" : formatAmount(scale.resource, heat[field]);
    },
  });
  const columns: Column<HeatGroup>[] = [
    // No filter finds a region.
    {
      head: "Group",
      kind: "name",
      cell: ({ name, value }) =>
        value && by !== "region" ? (
          <a href={linkWith({ view: "", ...filterOf(value) })}>{name}</a>
        ) : (
          name
        ),
    },
    count("Machines", () => true),
    count("Not active", ({ state }) => state !== "ACTIVE"),
    sum(`${scale.resource} ${MEASURE_WORDS.get(scale.measure)}`, "amount"),
    sum("Total", "total"),
    count("Keeping room", ({ holds }) => holds !== undefined),
    ...HEAT_STEPS.map((head, step) =>
      count(head, (agent) => stepOf(heatOf(agent, scale)) === step),
    ),
  ];
  return (
    <Table
      label="Groups of machines"
      columns={columns}
      rows={groups}
      keyOf={({ name, value }) => `${name} ${value}`}
    />
  );
}
