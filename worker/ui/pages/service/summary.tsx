/** Is a service healthy, where is it reached, what does it use, and what changed last? */

import { useState } from "hono/jsx/dom";
import type { Service } from "../../../protocol/services/answers.ts";
import { adviseService } from "../../../sdk/size-advice.ts";
import { get } from "../../client/api.ts";
import { Section } from "../../parts/page.tsx";
import { SizeFacts } from "../../parts/size-advice.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { UseCharts } from "../../parts/use-charts.tsx";
import { Autoscaling } from "./autoscaling.tsx";
import { Configuration } from "./configuration.tsx";
import { EndpointsPanel } from "./endpoints.tsx";
import { Health } from "./health.tsx";
import { RecentVersions } from "./history.tsx";
import { Instances } from "./instances.tsx";
import { Problems } from "./problems.tsx";
import { Rollout } from "./rollout.tsx";
import { Secrets, Volumes } from "./storage.tsx";
import { RANGES, type Step, Traffic } from "./traffic.tsx";

export function Summary({ service }: { readonly service: Service }) {
  const { last_deployment: last, pool } = service;
  return (
    <div class="service-summary">
      <Problems service={service} />
      <div>{last && !last.ended && <Rollout service={service} deployment={last} />}</div>
      <div class="columns">
        <Health service={service} />
        <EndpointsPanel service={service} />
      </div>
      <Instances service={service} />
      <Charts service={service} />
      <div class="columns">
        <div>
          <div>{pool && <Autoscaling pool={pool} />}</div>
          <Volumes service={service} />
          <RecentVersions service={service} />
        </div>
        <div>
          <Configuration service={service} />
          <Secrets service={service} />
        </div>
      </div>
    </div>
  );
}

/** Requests and usage share one time axis, so that a peak in one can be found in the other. */
function Charts({ service }: { readonly service: Service }) {
  const { id, urls, counts, resources } = service;
  const [step, setStep] = useState<Step>("minute");
  const { title, age, seconds } = RANGES[step];
  const end = Math.ceil(useNowMs() / 60_000) * 60;
  const period = [end - seconds, end] as const;
  return (
    <div>
      <div>{urls && <Traffic id={id} step={step} period={period} onStep={setStep} />}</div>
      <Section
        title="Usage"
        aside={<span class="muted">{`All instances, ${title.toLowerCase()}`}</span>}
      >
        <UseCharts service={service} range={age} period={urls && period} />
        <SizeFacts load={() => adviseService(get, id)} keys={[id, counts.ready, resources]} />
      </Section>
    </div>
  );
}
