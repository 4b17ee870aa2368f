/** The bounds and targets of an autoscaled service, and its last decision. */

import type { PoolStatus } from "../../../protocol/services/answers.ts";
import { formatNumber, formatSpan } from "../../../std/readable.ts";
import { serviceLink } from "../../client/links.ts";
import { Facts, Section } from "../../parts/page.tsx";
import { Time } from "../../parts/time.tsx";

export function Autoscaling({ pool }: { readonly pool: PoolStatus }) {
  const { min, max, desired, demand, demand_from: from, last_scaling: last } = pool;
  const { cpu_percent: cpu, cpu_target_percent: cpuTarget } = pool;
  const usesDemand = demand !== undefined || from !== undefined || !cpuTarget;
  return (
    <Section title="Autoscaling">
      <Facts
        facts={{
          Instances: `${desired} (min ${min}, max ${max})`,
          Demand:
            usesDemand &&
            `${demand === undefined ? "Unknown" : formatNumber(demand)} (target ${pool.per_instance} per instance)`,
          "Demand from": from && <a href={serviceLink(from)}>{from}</a>,
          CPU:
            cpuTarget !== undefined &&
            `${cpu === undefined ? "Unknown" : `${cpu}%`} (target ${cpuTarget}%)`,
          Busy: pool.busy,
          "Scale-down delay": formatSpan(pool.idle_seconds * 1_000),
          "Last decision": last ? (
            <div>
              {`${last.from} → ${last.to} instances, `}
              <Time at={last.at} />
              <div class="muted">{last.reason}</div>
            </div>
          ) : (
            "None yet"
          ),
        }}
      />
    </Section>
  );
}
