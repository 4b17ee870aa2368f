/** The cluster's CPU and memory over the period: by role, and against what tasks really used. */
import type { ResourceSeries } from "../../../protocol/records/series.ts";
import { get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Chart, mark } from "../../parts/chart.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { RoleBandsChart } from "../../parts/role-chart.tsx";
import { resourceTitle } from "../../text/chart.ts";

const RESOURCES = ["cpus", "mem"];

export function UsageCharts({ since }: { readonly since: string }) {
  const read = useRead(
    () => get("GET /series/resources", { since, resources: RESOURCES, by: "role" }),
    { keys: [since], everyMs: 300_000 },
  );
  const show = (series: ResourceSeries) =>
    series.resources.cpus?.allocated.some(Boolean) && (
      <div class="columns">
        <Section title="Allocated by team">
          {RESOURCES.map((name) => (
            <RoleBandsChart key={name} resource={name} series={series} height={120} />
          ))}
        </Section>
        <Section title="Allocated and used">
          {RESOURCES.map((name) => (
            <UsedChart key={name} resource={name} series={series} />
          ))}
        </Section>
      </div>
    );
  return <Loaded read={read} what="the charts" show={show} />;
}

function UsedChart({
  resource,
  series: { time, resources },
}: {
  readonly resource: string;
  readonly series: ResourceSeries;
}) {
  const { total = [], allocated = [], measured = [] } = resources[resource] ?? {};
  return (
    <Chart
      resource={resource}
      time={time}
      title={resourceTitle(resource)}
      height={120}
      lines={[
        { label: "used", colour: "--heat-4", isFilled: true, values: measured },
        { label: "allocated", colour: "--heat-2", isFilled: true, values: allocated },
        mark("capacity", time, total),
      ]}
    />
  );
}
