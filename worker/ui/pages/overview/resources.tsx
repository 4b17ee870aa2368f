/** Each resource now, and over time. */
import type { ResourceColumns, ResourceSeries } from "../../../protocol/records/series.ts";
import { formatAmount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Bar } from "../../parts/bar.tsx";
import { Chart, type Line } from "../../parts/chart.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { Tabs } from "../../parts/tabs.tsx";

const RANGES = { "": "Hour", "1d": "Day", "7d": "Week", "30d": "Month", "365d": "Year" };
const FIRST = ["gpus", "mem", "cpus"];

export function Resources() {
  const since = useParameters().get("range") ?? "1h";
  const on = { types: since === "1h" ? ["task", "agent"] : [] };
  const read = useRead(() => get("GET /series/resources", { since }), {
    keys: [since],
    on,
    everyMs: since === "1h" ? 30_000 : 300_000,
  });
  const show = ({ time, resources }: ResourceSeries) => {
    const all = Object.entries(resources)
      .filter(([, { total }]) => total.some(Boolean))
      .sort(([a], [b]) => FIRST.indexOf(b) - FIRST.indexOf(a));
    if (all.length === 0) return <Empty>No resources yet. Add a machine to see them here.</Empty>;
    return (
      <div class="levels">
        {all.map(([name, columns]) => (
          <Level key={name} name={name} time={time} columns={columns} />
        ))}
      </div>
    );
  };
  return (
    <Section title="Resources" aside={<Tabs label="Range" parameter="range" tabs={RANGES} />}>
      <Loaded read={read} what="the resources" show={show} />
    </Section>
  );
}

function Level({
  name,
  time,
  columns,
}: {
  readonly name: string;
  readonly time: readonly number[];
  readonly columns: ResourceColumns;
}) {
  const { total, allocated, offered, free, unavailable, reserved, measured } = columns;
  const lines: Line[] = [
    { label: "allocated", colour: "--heat-3", isFilled: true, values: allocated },
    { label: "offered", colour: "--waiting", dash: [6, 3], values: offered },
    { label: "free", colour: "--field", dash: [2, 3], values: free },
    ...(unavailable
      ? [{ label: "unavailable", colour: "--failed", dash: [8, 3, 2, 3], values: unavailable }]
      : []),
    ...(reserved.some(Boolean)
      ? [{ label: "reserved", colour: "--away", dash: [12, 4], values: reserved }]
      : []),
    ...(measured ? [{ label: "used", colour: "--text", values: measured }] : []),
  ];
  return (
    <div>
      <p>
        <strong>{name}</strong>{" "}
        {`${formatAmount(name, allocated.at(-1))} of ${formatAmount(name, total.at(-1))} allocated to tasks`}
      </p>
      <Bar
        name={name}
        total={total.at(-1)}
        allocated={allocated.at(-1)}
        offered={offered.at(-1)}
        measured={measured?.at(-1)}
      />
      <Chart resource={name} time={time} lines={lines} />
    </div>
  );
}
