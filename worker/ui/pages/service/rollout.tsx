/** A deployment in progress: the instances of each version, and what can be done about it. */

import { actionText } from "../../../protocol/services/action-text.ts";
import type { DeployedService, Deployment, Service } from "../../../protocol/services/answers.ts";
import { useActions } from "../../client/actions.ts";
import { serviceLink } from "../../client/links.ts";
import { Facts, Section } from "../../parts/page.tsx";
import { Progress } from "../../parts/progress.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { rolloutRows } from "../../text/services.ts";
import { deploymentActions } from "./actions.tsx";

const OTHERS_SHOWN = 20;

interface RolloutProps {
  readonly service: Service;
  readonly deployment: Deployment;
}

export function Rollout({ service, deployment }: RolloutProps) {
  const { state, started, author, deadline, services, rolls_back } = deployment;
  const actions = deploymentActions({ serviceId: service.id, deployment });
  useActions(actions);
  const others = services.filter(({ id }) => id !== service.id);
  const buttons = actions.map(({ label, run }, at) => (
    <button
      key={label}
      type="button"
      class={state === "paused" && at === 0 ? "primary" : ""}
      onClick={() => run()}
    >
      {label}
    </button>
  ));
  const status =
    state === "paused"
      ? "The canaries are ready. Promote them to update the other instances, or cancel to roll back."
      : (others.length > 0 || service.state === "deploying") && (service.why ?? deployment.why);
  return (
    <Section
      title={rolls_back ? "Rollback in progress" : "Deployment in progress"}
      aside={<span class="words">{buttons}</span>}
    >
      <div class="rollout">
        {rolloutRows(service).map(({ version, name, text, parts }) => (
          <div key={version}>
            <a href={serviceLink(service.id, { tab: "history", version })}>{name}</a>
            <Progress label={name} parts={parts} />
            <span>{text}</span>
          </div>
        ))}
      </div>
      <Facts
        facts={{
          Status: status,
          Started: (
            <span>
              <Time at={started} />
              {author && ` by ${author}`}
            </span>
          ),
          Deadline: deadline && <Time at={deadline} exact />,
          "Services not shown":
            Math.max(0, others.length - OTHERS_SHOWN) + (deployment.services_left_out ?? 0) ||
            undefined,
        }}
      />
      {others.length > 0 && (
        <Table
          label="Other services in this deployment"
          columns={columns}
          rows={others.slice(0, OTHERS_SHOWN)}
          keyOf={({ id }) => id}
        />
      )}
    </Section>
  );
}

const columns: readonly Column<DeployedService>[] = [
  { head: "Also deploying", kind: "name", cell: ({ id }) => <a href={serviceLink(id)}>{id}</a> },
  { head: "Change", cell: ({ action }) => actionText(action) },
  {
    head: "Ready",
    kind: "number",
    cell: ({ counts }) => counts && `${counts.ready} of ${counts.wanted}`,
  },
  { head: "Outdated", kind: "number", cell: ({ counts }) => counts && String(counts.outdated) },
];
