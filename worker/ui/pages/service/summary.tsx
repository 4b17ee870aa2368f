/** Why a service waits, how far its deployment is, its instances, and its last failure. */

import { actionText } from "../../../protocol/services/action-text.ts";
import type {
  DeployedService,
  Deployment,
  Failure,
  Obstacle,
  PoolStatus,
  Service,
} from "../../../protocol/services/answers.ts";
import { poolText } from "../../../protocol/services/pool-text.ts";
import { hostLabels } from "../../../sdk/placement/failure-text.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { pageLink, serviceLink, taskLink } from "../../client/links.ts";
import { useServices } from "../../client/services.ts";
import { NamedTaskLog } from "../../parts/log/task-log.tsx";
import { Facts, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { deploymentActions } from "./actions.tsx";
import { Instances } from "./instances.tsx";
import { Volumes } from "./volumes.tsx";

export function Summary({ service }: { readonly service: Service }) {
  const { id, why, obstacles, last_deployment: last, last_failure, framework_id = "" } = service;
  const isFailing = service.state === "stopped" || service.state === "failing";
  const failure = last_failure && <LastFailure {...last_failure} frameworkId={framework_id} />;
  return (
    <div>
      <div>
        {why && (
          <p class={isFailing ? "problem" : "warning"}>
            {why}
            {service.state === "stopped" && " Edit or restart the service to try again."}
          </p>
        )}
      </div>
      <div>
        {(last?.rolls_back || (last?.state === "failed" && !why)) && (
          <Setback serviceId={id} deploymentId={last.rolls_back ?? last.id} />
        )}
      </div>
      <div>
        {!service.deployment && service.counts.outdated > 0 && (
          <p class="warning">
            {formatCount(service.counts.outdated, "instance runs", "instances run")} an older
            version. Restart the service to update all instances.
          </p>
        )}
      </div>
      <div>
        {service.warnings?.map((warning) => (
          <p class="warning">{warning}</p>
        ))}
      </div>
      <div>{service.urls && <Urls urls={service.urls} />}</div>
      <div>{isFailing && failure}</div>
      <div>{last && !last.ended && <Progress service={service} deployment={last} />}</div>
      <div>
        {obstacles.length > 0 && (
          <Section title="Why instances are pending">
            <Table
              label="Placement failures"
              columns={obstacleColumns}
              rows={obstacles}
              keyOf={({ reason }) => reason}
            />
          </Section>
        )}
      </div>
      <div>{service.pool && <Pool pool={service.pool} />}</div>
      <Instances service={service} />
      <Volumes service={service} />
      <div>{!isFailing && failure}</div>
    </div>
  );
}

function Urls({ urls }: { readonly urls: readonly string[] }) {
  const links = urls.map((url) =>
    url.includes("*") ? (
      <span>{url}</span>
    ) : (
      <a href={url} target="_blank" rel="noreferrer">
        {url}
      </a>
    ),
  );
  return <Facts facts={{ URL: <span class="words">{links}</span> }} />;
}

function Pool({ pool }: { readonly pool: PoolStatus }) {
  const { demand_from: from, last_scaling: last } = pool;
  return (
    <Section title="Autoscaling">
      <p>{poolText(pool)}</p>
      <Facts
        facts={{
          "Demand from": from && <a href={serviceLink(from)}>{from}</a>,
          "Last scaling": last && (
            <span>
              <Time at={last.at} />
              {`, from ${last.from} to ${last.to}: ${last.reason}`}
            </span>
          ),
        }}
      />
    </Section>
  );
}

/** After a roll-back the service looks well, although it does not run what was deployed. */
function Setback({
  serviceId,
  deploymentId,
}: {
  readonly serviceId: string;
  readonly deploymentId: string;
}) {
  const { data } = useServices("GET /services/deployments/:deployment", {
    deployment: deploymentId,
  });
  return (
    <p class="problem">
      <strong>{`The last deployment ${data?.rolled_back_by ? "was rolled back" : "failed"}.`}</strong>
      {` ${data?.why ?? ""} `}
      <a href={serviceLink(serviceId, { tab: "history", version: data?.version })}>
        View its changes
      </a>
    </p>
  );
}

const obstacleColumns: readonly Column<Obstacle>[] = [
  { head: "Agents", kind: "number", cell: ({ agents }) => formatNumber(agents) },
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

const OTHERS_SHOWN = 20;

const progressColumns: readonly Column<DeployedService>[] = [
  { head: "Service", cell: ({ id }) => <a href={serviceLink(id)}>{id}</a> },
  { head: "Change", cell: ({ action }) => actionText(action) },
  {
    head: "Ready",
    kind: "number",
    cell: ({ counts }) => counts && `${counts.ready} of ${counts.wanted}`,
  },
  { head: "Outdated", kind: "number", cell: ({ counts }) => counts && String(counts.outdated) },
  {
    head: "Progress",
    kind: "text",
    cell: ({ counts }) =>
      counts && (
        <span class="bar">
          <i
            class="allocated"
            style={{ width: `${Math.min(100, (100 * counts.ready) / (counts.wanted || 1))}%` }}
          />
        </span>
      ),
  },
];

function Progress({
  service,
  deployment,
}: {
  readonly service: Service;
  readonly deployment: Deployment;
}) {
  const { started, author, deadline, why, services, rolls_back } = deployment;
  const actions = deploymentActions({ serviceId: service.id, deployment });
  useActions(actions);
  const rows = services.filter(({ id }, at) => at < OTHERS_SHOWN || id === service.id);
  const buttons = actions.map(({ label, run }) => (
    <button key={label} type="button" onClick={() => run()}>
      {label}
    </button>
  ));
  return (
    <Section
      title={rolls_back ? "Rollback in progress" : "Deployment in progress"}
      aside={<span class="words">{buttons}</span>}
    >
      <div class="last-wide">
        <Table label="Progress" columns={progressColumns} rows={rows} keyOf={({ id }) => id} />
      </div>
      <Facts
        facts={{
          "Services not shown":
            services.length + (deployment.services_left_out ?? 0) - rows.length || undefined,
          Status: services.length > 1 && why,
          Started: (
            <span>
              <Time at={started} />
              {author && ` by ${author}`}
            </span>
          ),
          Deadline: deadline && <Time at={deadline} exact />,
        }}
      />
    </Section>
  );
}

function LastFailure({
  at,
  task_id,
  state,
  message,
  hostname,
  frameworkId,
}: Failure & { readonly frameworkId: string }) {
  return (
    <Section
      title="Last failure"
      aside={<a href={taskLink({ id: task_id, framework: { id: frameworkId } })}>Open the task</a>}
    >
      <p>
        <State state={state} /> <Time at={at} />
        {hostname && ` on ${hostname}`}
        {message && `: ${message}`}
      </p>
      <NamedTaskLog framework={frameworkId} id={task_id} isBrief />
    </Section>
  );
}
