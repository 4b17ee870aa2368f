/** Is a service healthy, where is it reached, what does it use, and what changed last? */

import type { Service } from "../../../protocol/services/answers.ts";
import { adviseService } from "../../../sdk/size-advice.ts";
import { get } from "../../client/api.ts";
import { Section } from "../../parts/page.tsx";
import { SizeFacts } from "../../parts/size-advice.tsx";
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
import { Traffic } from "./traffic.tsx";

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
      <div>{service.urls?.length ? <Traffic id={service.id} /> : null}</div>
      <Section title="Usage" aside={<span class="muted">All instances, last hour</span>}>
        <UseCharts service={service} />
        <SizeFacts
          load={() => adviseService(get, service.id)}
          keys={[service.id, service.counts.ready, service.resources]}
        />
      </Section>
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
