/** What is wrong with a service now. A healthy service has none of this. */

import type { Deployment, Obstacle, Service } from "../../../protocol/services/answers.ts";
import { hostLabels } from "../../../sdk/placement/failure-text.ts";
import { currentFailure } from "../../../sdk/service-failure.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { pageLink, serviceLink } from "../../client/links.ts";
import { useServices } from "../../client/services.ts";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { recentSetback } from "../../text/services.ts";
import { LastFailure } from "./failure.tsx";

export function Problems({ service }: { readonly service: Service }) {
  const { id, state, why, obstacles, counts, warnings = [] } = service;
  const nowMs = useNowMs();
  const [failure, setback] = [currentFailure(service, nowMs), recentSetback(service, nowMs)];
  // The deployment's panel explains these two.
  const isRollingOut = state === "deploying" || state === "paused";
  return (
    <div>
      <div>
        {why && !isRollingOut && (
          <p class={state === "stopped" || state === "failing" ? "problem" : "warning"}>
            {why}
            {state === "stopped" && " Edit or restart the service to try again."}
          </p>
        )}
      </div>
      <div>{setback && <Setback serviceId={id} last={setback} />}</div>
      <div>
        {!service.deployment && counts.outdated > 0 && (
          <p class="warning">
            {formatCount(counts.outdated, "instance runs", "instances run")} an older version.
            Restart the service to update all instances.
          </p>
        )}
      </div>
      <div>
        {warnings.map((warning) => (
          <p class="warning">{warning}</p>
        ))}
      </div>
      <div>
        {failure && <LastFailure title="Last failure" service={service} failure={failure} />}
      </div>
      <div>
        {obstacles.length > 0 && (
          <Section title="Why instances are waiting">
            <Table
              label="Placement failures"
              columns={obstacleColumns}
              rows={obstacles}
              keyOf={({ reason }) => reason}
            />
          </Section>
        )}
      </div>
    </div>
  );
}

/** After a rollback the service looks well, although it does not run what was deployed. */
function Setback({ serviceId, last }: { readonly serviceId: string; readonly last: Deployment }) {
  const { data } = useServices("GET /services/deployments/:deployment", {
    deployment: last.rolls_back ?? last.id,
  });
  return (
    <p class="warning">
      <strong>{`The last deployment ${last.rolls_back ? "was rolled back" : "failed"}.`}</strong>
      {` ${data?.why ?? ""} `}
      <a href={serviceLink(serviceId, { tab: "history", version: data?.version })}>
        View its changes
      </a>
    </p>
  );
}

const obstacleColumns: readonly Column<Obstacle>[] = [
  { head: "Machines", kind: "number", cell: ({ agents }) => formatNumber(agents) },
  { head: "Reason", kind: "text", cell: ({ reason }) => reason },
  {
    head: "Hosts",
    kind: "text",
    cell: ({ agents, hostnames, agent_ids = [] }) => (
      <span class="words">
        {hostLabels({ hostnames, agent_ids }).map((label, at) => (
          <a href={pageLink("agents", { text: hostnames[at] ?? "" })}>{label}</a>
        ))}
        {hostnames.length > 0 &&
          agents > hostnames.length &&
          `and ${agents - hostnames.length} more`}
      </span>
    ),
  },
];
