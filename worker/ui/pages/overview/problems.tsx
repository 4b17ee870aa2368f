/** What is wrong right now, worst first. */

import { useState } from "hono/jsx/dom";
import type { Concern } from "../../../sdk/attention/concerns.ts";
import { troubledStates } from "../../../sdk/views/service.ts";
import { formatNumber } from "../../../std/readable.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  pageLink,
  runLink,
  serviceLink,
  taskLink,
  teamLink,
  waitingLink,
} from "../../client/links.ts";
import { Section } from "../../parts/page.tsx";
import { Time } from "../../parts/time.tsx";

/** More would push the rest of the page out of sight. */
const SHOWN = 6;

export function Problems({ concerns }: { readonly concerns: readonly Concern[] }) {
  const [isOpen, setOpen] = useState(false);
  const toggle = concerns.length > SHOWN && (
    <button
      type="button"
      class="link"
      aria-expanded={String(isOpen)}
      onClick={() => setOpen(!isOpen)}
    >
      {isOpen ? "Show fewer" : `Show all ${formatNumber(concerns.length)}`}
    </button>
  );
  return (
    <Section title="Needs attention" aside={toggle}>
      <ul class="rows concerns">
        {concerns.slice(0, isOpen ? undefined : SHOWN).map((concern) => (
          <li key={concern.command.join() + concern.what} data-row>
            <a class={`mark ${concern.severity}`} href={linkOf(concern)} title={concern.next}>
              {concern.what}
            </a>
            <span class="muted">{concern.why}</span>
            <span class="muted">{concern.since && <Time at={concern.since} />}</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}

const LINKS = {
  agent: agentLink,
  framework: frameworkLink,
  role: teamLink,
  service: serviceLink,
  job: jobLink,
  run: runLink,
};

function linkOf({ about, command: [noun, verb, ref = ""] }: Concern): string {
  if (noun === "claim") return waitingLink(verb === "show" ? ref : undefined);
  if (about.kind === "task") return taskLink(about.task);
  if ("id" in about) return LINKS[about.kind](about.id);
  if (about.kind === "jobs") return pageLink("jobs", { state: "troubled" });
  if (about.kind === "services") return pageLink("services", { state: troubledStates.join() });
  if (about.kind === "roles") return pageLink("teams");
  if (["tokens", "frameworks", "fleets"].includes(about.kind)) return pageLink(about.kind);
  if (about.kind === "history") return pageLink("tasks", { view: "history" });
  return about.kind === "agents"
    ? pageLink("agents", { state: "troubled" })
    : pageLink("events", { tab: "hooks" });
}
