/** What the agent reports about itself right now. */
import { formatBytes, formatCount, formatNumber, formatSpan } from "../../../std/readable.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Facts, Section } from "../../parts/page.tsx";
import { Time } from "../../parts/time.tsx";

type Metrics = ReadonlyMap<string, number>;

export function Health({ id }: { readonly id: string }) {
  const read = useRead(() => readMetrics(id), { everyMs: 10_000 });
  return (
    <Section
      title="Health"
      aside={
        read.readMs && (
          <small>
            Reported <Time at={read.readMs} />
          </small>
        )
      }
    >
      <Loaded
        read={read}
        what="the agent's metrics"
        show={(metrics) => (
          <div>
            <Facts facts={healthFacts(metrics)} />
            <details class="agent-metrics">
              <summary>All {formatCount(metrics.size, "metric")}</summary>
              <Facts
                facts={Object.fromEntries(
                  [...metrics].map(([name, value]) => [
                    name,
                    name.endsWith("_bytes") ? formatBytes(value) : formatNumber(value),
                  ]),
                )}
              />
            </details>
          </div>
        )}
      />
    </Section>
  );
}

async function readMetrics(id: string): Promise<Metrics> {
  const { get_metrics } = await operator.askAgent(id, { type: "GET_METRICS", get_metrics: {} });
  return new Map(get_metrics?.metrics?.map(({ name, value = 0 }) => [name, value]));
}

/** Leaves out what an older agent does not report. */
function healthFacts(metrics: Metrics) {
  const show = (names: readonly string[], format = formatNumber, between = ", ") =>
    names
      .flatMap((name) => metrics.get(name) ?? [])
      .map((value) => format(value))
      .join(between);
  return {
    "Load (1, 5, 15 min)": show([1, 5, 15].map((minutes) => `system/load_${minutes}min`)),
    Cores: show(["system/cpus_total"]),
    Memory: show(["system/mem_free_bytes", "system/mem_total_bytes"], formatBytes, " free of "),
    "File system": show(
      ["rimrock/disk/available_bytes", "rimrock/disk/size_bytes"],
      formatBytes,
      " free of ",
    ),
    "Agent uptime": show(["slave/uptime_secs"], (seconds) => formatSpan(seconds * 1_000)),
    "Failed tasks": show(["slave/tasks_failed"]),
    "Failed launches": show(["slave/container_launch_errors"]),
    "Failed downloads": show(["containerizer/fetcher/task_fetches_failed"]),
  };
}
