/** The first view of an agent. */

import { FEATURE_NAMES } from "../../../protocol/agents/abilities.ts";
import { GPU_SHARE } from "../../../protocol/agents/gpu-attributes.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { describeNetworks } from "../../../protocol/tasks/networks.ts";
import { gpusText } from "../../../sdk/views/resources.ts";
import { stateWord } from "../../../sdk/views/states.ts";
import { pageLink } from "../../client/links.ts";
import { Facts, Section } from "../../parts/page.tsx";
import { Tag } from "../../parts/tag.tsx";
import { UseCharts } from "../../parts/use-charts.tsx";
import { adviceOn, isConnected } from "../../text/agent-verdict.ts";
import { DrainProgress } from "./drain-progress.tsx";
import { Health } from "./health.tsx";
import { ByRole, ByTask, Resources } from "./resources.tsx";

export function Summary({ agent }: { readonly agent: ListedAgent }) {
  const { id, state, service, drain, obstacle } = agent;
  const advice = adviceOn(agent);
  const isDraining = service === "DRAINING";
  return (
    <div>
      {advice && (
        <p class={state === service || (agent.fleet && state === "GONE") ? "warning" : "problem"}>
          {obstacle && <strong>{obstacle}.</strong>} {advice}
        </p>
      )}
      <div>{drain && isDraining && <DrainProgress agent={agent} drain={drain} />}</div>
      {state !== "GONE" && (
        <div key="details">
          <Resources agent={agent} />
          <Section title="Usage of its tasks" aside={<small>Last hour</small>}>
            <UseCharts agent={id} />
          </Section>
          <div class="columns">
            <div>
              <ByTask agent={agent} />
              <ByRole agent={agent} />
            </div>
            <div>
              <Machine {...agent} />
              {isConnected(agent) && <Health id={id} />}
            </div>
          </div>
        </div>
      )}
    </div>
  );
}

function Machine({ attributes, lacks = [], networks, state, service, total }: ListedAgent) {
  const pairs = Object.entries(attributes).map((pair) => pair.join("="));
  return (
    <Section title="Machine">
      <Facts
        facts={{
          "Scheduling state": service && service !== state && stateWord(service),
          GPUs: gpusText(total.gpus, attributes, total[GPU_SHARE]),
          Attributes:
            pairs.length === 0 ? (
              "none"
            ) : (
              <span class="agent-attributes">
                {pairs.map((attribute) => (
                  <a href={pageLink("agents", { attribute })}>
                    <Tag>{attribute}</Tag>
                  </a>
                ))}
              </span>
            ),
          "Unsupported features": lacks.map((feature) => FEATURE_NAMES[feature]).join(", "),
          Networks: describeNetworks(networks),
        }}
      />
    </Section>
  );
}
