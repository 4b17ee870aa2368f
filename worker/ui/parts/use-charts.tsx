/** The CPU and memory that a group of tasks used over time, against what they requested. */
import type { SummedSeries } from "../../protocol/records/series.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import { formatAmount, formatNumber } from "../../std/readable.ts";
import { get } from "../client/api.ts";
import { useRead } from "../client/read.ts";
import { latestOf, resourceTitle } from "../text/chart.ts";
import { Chart, mark, type Period } from "./chart.tsx";
import { Loaded } from "./loaded.tsx";
import { Empty } from "./page.tsx";

interface UseChartsProps {
  /** The tasks of a service, or those on an agent. */
  readonly service?: { readonly id: string; readonly framework_id?: string };
  readonly agent?: string;
  /** An age such as "1d". Default: an hour. */
  readonly range?: string;
  readonly period?: Period;
}

export function UseCharts({ service, agent, range, period }: UseChartsProps) {
  const asked = {
    framework: service && (service.framework_id ?? SERVICES_FRAMEWORK),
    id_prefix: service && `${service.id.slice(1).replaceAll("/", "_")}.instance-`,
    agent,
    since: range || "1h",
  };
  const read = useRead(() => get("GET /series/tasks", asked), { keys: [asked], everyMs: 10_000 });
  return (
    <Loaded
      read={read}
      what="the resource usage"
      show={(series) => <Drawn {...series} period={period} />}
    />
  );
}

function Drawn({
  time,
  cpus,
  mem,
  count,
  summed,
  period,
}: SummedSeries & Pick<UseChartsProps, "period">) {
  if (time.length === 0) return <Empty>No tasks ran in this period.</Empty>;
  return (
    <div>
      <div class="charts">
        {Object.entries({ cpus, mem }).map(([name, { allocated, used }]) => {
          const [now, requested] = [latestOf(used), formatAmount(name, latestOf(allocated))];
          return (
            <Chart
              key={name}
              resource={name}
              time={time}
              period={period}
              title={resourceTitle(name)}
              note={
                now === undefined
                  ? "No samples yet"
                  : `${formatAmount(name, now)} of ${requested} used`
              }
              lines={[
                { label: "used", colour: "--heat-3", isFilled: true, values: used },
                mark("requested", time, allocated),
              ]}
            />
          );
        })}
      </div>
      {summed < count && (
        <p class="muted">{`The charts cover ${formatNumber(summed)} of ${formatNumber(count)} tasks, running ones first.`}</p>
      )}
    </div>
  );
}
