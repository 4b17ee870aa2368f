/** The requests that routers passed to a service: how many, how many failed, and how fast. */

import type { RequestCounts, ServiceTraffic } from "../../../protocol/services/traffic.ts";
import { trafficText } from "../../../sdk/views/traffic.ts";
import { get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Chart, type Period } from "../../parts/chart.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";

export const RANGES = {
  minute: { title: "Last hour", age: "1h", seconds: 3_600 },
  hour: { title: "Last 2 days", age: "2d", seconds: 172_800 },
} as const;
export type Step = keyof typeof RANGES;

interface Axis {
  readonly step: Step;
  readonly period: Period;
}

export function Traffic({
  id,
  onStep,
  ...axis
}: Axis & { readonly id: string; onStep(step: Step): void }) {
  const { step } = axis;
  const asked = { id, step };
  const read = useRead(() => get("GET /services/traffic", asked), {
    keys: [asked],
    everyMs: 30_000,
  });
  const choice = (
    <select aria-label="Period" onChange={() => onStep(step === "hour" ? "minute" : "hour")}>
      {Object.entries(RANGES).map(([value, { title }]) => (
        <option key={value} value={value} selected={value === step}>
          {title}
        </option>
      ))}
    </select>
  );
  return (
    <Section title="Requests" aside={choice}>
      <Loaded read={read} what="the requests" show={(it) => <Drawn {...it} {...axis} />} />
    </Section>
  );
}

function Drawn({ total, steps: all, step, period }: ServiceTraffic & Axis) {
  if (total.requests === 0) return <Empty>No router got a request in this period.</Empty>;
  // Routers report a minute after its end, so the last steps would look like a drop to zero.
  const last = all.findLastIndex(({ requests }) => requests > 0);
  const steps = all.slice(0, Math.max(last + 1, all.length - 2));
  const time = steps.map(({ start }) => Date.parse(start) / 1_000);
  const of = (field: keyof RequestCounts) => steps.map((it) => it[field] ?? null);
  // A step without requests has no latency, and is a gap.
  const ms = (field: keyof RequestCounts) => of(field).map((it) => it && Math.ceil(it));
  const [counts, latencies] = trafficText(total).split("; ");
  return (
    <div class="charts">
      <Chart
        resource="requests"
        time={time}
        period={period}
        title={`Requests per ${step}`}
        note={counts}
        lines={[
          { label: "all", colour: "--heat-3", isFilled: true, values: of("requests") },
          { label: "errors", colour: "--failed", values: of("errors") },
          { label: "abandoned", colour: "--text", dash: [2, 3], values: of("abandoned") },
        ]}
      />
      <Chart
        resource="latency"
        time={time}
        period={period}
        title="Latency in ms"
        note={latencies}
        lines={[
          { label: "p50", colour: "--heat-3", isFilled: true, values: ms("p50_ms") },
          { label: "p95", colour: "--text", values: ms("p95_ms") },
          { label: "p99", colour: "--muted", dash: [5, 4], values: ms("p99_ms") },
        ]}
      />
    </div>
  );
}
