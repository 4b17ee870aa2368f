/** Services, jobs and agents by state, each with a few rows. */

import type { Child } from "hono/jsx/dom";
import type { ListedJob } from "../../../protocol/jobs/answers.ts";
import type { Counts } from "../../../protocol/records/lists.ts";
import { agentWord, shownState, withOff } from "../../../sdk/views/agent.ts";
import { jobStateViews } from "../../../sdk/views/job.ts";
import { serviceStateViews } from "../../../sdk/views/service.ts";
import {
  filterWord,
  type Mark,
  type StateViews,
  stateMark,
  stateWord,
} from "../../../sdk/views/states.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { agentLink, jobLink, pageLink, serviceLink } from "../../client/links.ts";
import { Empty, Section } from "../../parts/page.tsx";
import { Progress } from "../../parts/progress.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { serviceRow } from "../../text/services.ts";
import { type AgentRow, type Summary, totalOf } from "./summary.ts";

export function Health({ concerns, counts, agents_off, services, jobs, agents }: Summary) {
  // The master remembers agents that have left for good.
  const { GONE: _gone, REMOVED: _removed, ...present } = withOff(counts.agents, agents_off);
  return (
    <div class="health">
      <Panel
        title="Services"
        states={counts.services}
        marks={serviceStateViews}
        command={["init", "service"]}
        rows={services.map((service) => ({
          name: service.id,
          href: serviceLink(service.id),
          ...serviceRow(service, concerns),
        }))}
      />
      <Panel
        title="Jobs"
        states={counts.jobs}
        marks={jobStateViews}
        command={["init", "job"]}
        rows={jobs.map((job) => ({
          name: job.name,
          href: jobLink(job.name),
          state: job.state,
          fact: jobFact(job),
        }))}
      />
      <Panel
        title="Machines"
        states={present}
        rows={agents.map((agent) => ({
          name: agent.hostname,
          href: agentLink(agent.id),
          state: shownState(agent),
          word: agentWord(agent),
          fact: agentFact(agent),
        }))}
      />
    </div>
  );
}

function jobFact({ state, next_due: next, last_run: last }: ListedJob): Child {
  if (state === "running" || state === "waiting" || state === "paused") return stateWord(state);
  const at = state === "scheduled" ? next : (last?.ended ?? last?.started);
  if (at === undefined) return state === "idle" ? "never ran" : state;
  const ended = last?.ended ? last.state : "started";
  return (
    <span>
      {state === "scheduled" ? "runs" : ended} <Time at={at} />
    </span>
  );
}

function agentFact({ state, obstacle, off, allocated, total }: AgentRow): string {
  return state === "ACTIVE"
    ? `${formatNumber(allocated.cpus ?? 0)} of ${formatCount(total.cpus ?? 0, "CPU")}`
    : agentWord({ state, obstacle, off });
}

interface Row {
  readonly name: string;
  readonly href: string;
  readonly state: string;
  readonly word?: string;
  readonly fact: Child;
}

interface PanelProps {
  readonly title: string;
  /** Absent if they could not be counted. */
  readonly states: Counts | undefined;
  readonly marks?: StateViews;
  /** Creates the first one. */
  readonly command?: readonly string[];
  readonly rows: readonly Row[];
}

const ORDER: readonly Mark[] = [
  "running",
  "idle",
  "done",
  "killed",
  "waiting",
  "unhealthy",
  "away",
];

function Panel({ title, states, marks, command, rows }: PanelProps) {
  const page = title.toLowerCase();
  const markOf = (state: string): Mark => stateMark(state, marks);
  const rank = (mark: Mark): number => (mark === "failed" ? ORDER.length : ORDER.indexOf(mark));
  const parts = Object.entries(states ?? {})
    .map(([state, count = 0]) => ({ state, count, mark: markOf(state), label: stateWord(state) }))
    .filter(({ count }) => count > 0)
    .sort((a, b) => rank(a.mark) - rank(b.mark));
  const isFailed = ({ state }: Row): number => Number(markOf(state) === "failed");
  const failedFirst = rows.toSorted((a, b) => isFailed(b) - isFailed(a));
  const total = totalOf(states);
  const all = (
    <a href={pageLink(page)}>{total > 1 ? `View all ${formatNumber(total)}` : "View all"}</a>
  );
  if (total === 0)
    return (
      <Section title={title} aside={all}>
        {states ? (
          <Empty {...(command && { command })}>{`No ${page} yet.`}</Empty>
        ) : (
          <Empty>{`The ${page} could not be counted.`}</Empty>
        )}
      </Section>
    );
  return (
    <Section title={title} aside={all}>
      <Progress label={title} parts={parts} />
      <p class="health-states">
        {parts.map(({ state, count, mark, label }) => (
          <a key={state} href={pageLink(page, { state: filterWord(state) })}>
            <State state={state} mark={mark} word={`${formatNumber(count)} ${label}`} />
          </a>
        ))}
      </p>
      <ul class="rows">
        {failedFirst.map(({ name, href, state, word = stateWord(state), fact }) => (
          <li key={href} data-row>
            <a href={href} class={`mark ${markOf(state)}`} title={`${name}: ${word}`}>
              {name}
            </a>
            <span class="unseen">{word}</span>
            <span class="muted">{fact}</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}
