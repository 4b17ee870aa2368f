/** What needs attention, how full the cluster is, and what has just happened. */
import "./overview.css";
import type { Concern } from "../../../sdk/attention/concerns.ts";
import { troubledStates } from "../../../sdk/attention/services.ts";
import { type Survey, survey, verdictOf } from "../../../sdk/attention/survey.ts";
import { formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  pageLink,
  roleLink,
  serviceLink,
  taskLink,
} from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { EventList } from "../../parts/event-list.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { stateWord } from "../../text/states.ts";
import { Resources } from "./resources.tsx";

const CONCERNS_SHOWN = 20;

export function OverviewPage() {
  const read = useRead(() => survey(get), {
    on: { types: ["task", "agent", "framework", "quota", "hook", "service", "job"] },
    everyMs: 120_000,
  });
  return (
    <Page title="Overview" heading={read.data && verdictOf(read.data)} command={["status"]}>
      <Loaded
        read={read}
        what="the state of the cluster"
        show={(found) => <Findings {...found} />}
      />
      <Resources />
      <Section title="Latest events" aside={<a href={pageLink("events")}>All events</a>}>
        <EventList limit={8} />
      </Section>
    </Page>
  );
}

function Findings({ concerns, counts, unchecked }: Survey) {
  return (
    <div>
      <ul class="concerns">
        {concerns.slice(0, CONCERNS_SHOWN).map((concern) => (
          <li key={concern.command.join() + concern.what} data-row>
            <strong class={`mark ${concern.severity}`}>{concern.what}</strong>
            <span>{concern.why}</span>
            <span class="muted">{concern.since && <Time at={concern.since} />}</span>
            <a href={linkOf(concern)}>{concern.next}</a>
          </li>
        ))}
      </ul>
      {concerns.length > CONCERNS_SHOWN && (
        <Empty
          command={["status", "--all"]}
        >{`And ${concerns.length - CONCERNS_SHOWN} more:`}</Empty>
      )}
      <div>
        {unchecked.map((sentence) => (
          <p class="warning">{sentence}</p>
        ))}
      </div>
      <div class="counts">
        {Object.entries(counts).map(([kind, states]) => (
          <p key={kind}>
            <span class="muted">{kind}</span>
            {Object.keys(states).length === 0 && (
              <a href={pageLink(kind)}>{kind === "agents" ? "Add a machine" : "none yet"}</a>
            )}
            {Object.entries(states).map(([state, count = 0]) => (
              <a
                key={state}
                href={pageLink(kind, { state: stateWord(state).replaceAll(" ", "_") })}
              >
                <State state={state} word={`${formatNumber(count)} ${stateWord(state)}`} />
              </a>
            ))}
          </p>
        ))}
      </div>
    </div>
  );
}

const LINKS = {
  agent: agentLink,
  framework: frameworkLink,
  role: roleLink,
  service: serviceLink,
  job: jobLink,
};

function linkOf({ about }: Concern): string {
  if (about.kind === "task") return taskLink(about.task);
  if ("id" in about) return LINKS[about.kind](about.id);
  if (about.kind === "jobs") return pageLink("jobs", { state: "troubled" });
  if (about.kind === "services") return pageLink("services", { state: troubledStates.join() });
  if (about.kind === "history") return pageLink("tasks", { view: "history" });
  return about.kind === "agents"
    ? pageLink("agents", { state: "faulty,away" })
    : pageLink("events", { tab: "hooks" });
}
