/** The requests that routers passed to a service: how many, how many failed, and how fast. */

import { useState } from "hono/jsx/dom";
import type { RequestCounts, ServiceTraffic } from "../../../protocol/services/traffic.ts";
import { trafficText } from "../../../sdk/views/traffic.ts";
import { get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Chart } from "../../parts/chart.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";

const RANGES = { minute: "Last hour", hour: "Last 2 days" } as const;
type Step = keyof typeof RANGES;

export function Traffic({ id }: { readonly id: string }) {
  const [step, setStep] = useState<Step>("minute");
  const asked = { id, step };
  const read = useRead(() => get("GET /services/traffic", asked), {
    keys: [asked],
    everyMs: 30_000,
  });
  const choice = (
    <select aria-label="Period" onChange={() => setStep(step === "hour" ? "minute" : "hour")}>
      {Object.entries(RANGES).map(([value, title]) => (
        <option key={value} value={value} selected={value === step}>
          {title}
        </option>
      ))}
    </select>
  );
  return (
    <Section title="Requests" aside={choice}>
      <Loaded read={read} what="the requests" show={(it) => <Drawn {...it} step={step} />} />
    </Section>
  );
}

function Drawn({ total, steps: all, step }: ServiceTraffic & { readonly step: Step }) {
  if (total.requests === 0) return <Empty>No router got a request in this period.</Empty>;
  // Routers report a minute after its end, so the last steps would look like a drop to zero.
  const last = all.findLastIndex(({ requests }) => requests > 0);
  const steps = all.slice(0, Math.max(last + 1, all.length - 2));
  const time = steps.map(({ start }) => Date.parse(start) / 1_000);
  const of = (field: keyof RequestCounts) => steps.map((it) => it[field] ?? null);
  // A line needs two points, so a step without requests counts as zero.
  const ms = (field: keyof RequestCounts) => steps.map((it) => Math.ceil(it[field] ?? 0));
  const [counts, latencies] = trafficText(total).split("; ");
  return (
    <div class="charts">
      <Chart
        resource="requests"
        time={time}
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
