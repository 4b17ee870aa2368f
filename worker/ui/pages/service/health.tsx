/** A service's checks with their results, and when it last failed. */

import type { CheckStatus, Service } from "../../../protocol/services/answers.ts";
import { formatSpan } from "../../../std/readable.ts";
import { serviceLink, taskLink } from "../../client/links.ts";
import { Facts, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { checkResult, deploymentText, instanceParts } from "../../text/services.ts";

const KINDS = { health: "Health check", readiness: "Readiness check", report: "Reported check" };

export function Health({ service }: { readonly service: Service }) {
  const { id, checks, last_failure: failure, last_deployment: last, framework_id = "" } = service;
  const parts = instanceParts(service).filter(({ count }) => count > 0);
  const checkFacts = Object.entries(KINDS).map(([kind, label]) => {
    const own = checks?.filter((check) => check.kind === kind) ?? [];
    return [label, own.length > 0 && own.map((check) => <Check check={check} />)];
  });
  return (
    <Section title="Health">
      <Facts
        facts={{
          Instances: (
            <span class="words">
              {parts.map(({ mark, count, label }) => (
                <State key={label} state={label} mark={mark} word={`${count} ${label}`} />
              ))}
              {parts.length === 0 && "None"}
            </span>
          ),
          Checks: checks?.length === 0 && "None. An instance is healthy while it runs.",
          ...Object.fromEntries(checkFacts),
          "In an outage": service.offline?.summary,
          "Last deployment": last && (
            <span>
              <a href={serviceLink(id, { tab: "history" })}>{deploymentText(last)}</a>{" "}
              <Time at={last.ended ?? last.started} />
            </span>
          ),
          "Last failure": failure ? (
            <span>
              <a href={taskLink({ id: failure.task_id, framework: { id: framework_id } })}>
                <Time at={failure.at} />
              </a>{" "}
              <span class="muted">{failure.message}</span>
            </span>
          ) : (
            "None"
          ),
        }}
      />
    </Section>
  );
}

function Check({ check }: { readonly check: CheckStatus }) {
  const { container, probe, interval_seconds, failure } = check;
  return (
    <div class="check">
      <State state="" {...checkResult(check)} />
      <span class="muted">{`, every ${formatSpan(interval_seconds * 1_000)}`}</span>
      <span class="muted">{container && ` in ${container}`}</span>
      <code class="clamped" title={probe}>
        {probe}
      </code>
      <div>{failure}</div>
    </div>
  );
}
