/** One run: its place in the queue, its progress, its instances or members, and their output. */

import { runRequestText } from "../../../sdk/views/resources.ts";
import "./run.css";
import { useEffect, useState } from "hono/jsx/dom";
import { commandText, messageText, settingsText } from "../../../protocol/runs/run-text.ts";
import type { Run, RunDefinition } from "../../../protocol/runs/runs.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { tasksOf } from "../../../sdk/run-task.ts";
import { adviseRun } from "../../../sdk/size-advice.ts";
import { shownState } from "../../../sdk/views/run.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { formatSpan } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { NEW_RUN, pageLink, teamLink } from "../../client/links.ts";
import { type Read, useRead } from "../../client/read.ts";
import { Id } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { SizeFacts } from "../../parts/size-advice.tsx";
import { Time } from "../../parts/time.tsx";
import { isArray, kindOf } from "../../text/runs.ts";
import { actionsOf } from "./actions.tsx";
import { ArrayProgress, Instances } from "./array.tsx";
import { Members } from "./members.tsx";
import { NewRun } from "./new-run.tsx";
import { Output, useChoice } from "./output.tsx";
import { Queued } from "./queued.tsx";
import { RunBadge } from "./states.tsx";

const POLL_MS = { counts: 2_000, running: 10_000, waiting: 60_000 };

export function RunPage({ ids: [id = ""] }: { readonly ids: readonly string[] }) {
  return <div>{id === NEW_RUN ? <NewRun /> : <OneRun id={id} />}</div>;
}

/** The master reports a task's state before the run knows it, so task events would not do. */
function useRun(id: string): Read<Run> {
  const [everyMs, setEveryMs] = useState<number | undefined>(undefined);
  const listed = useRead(() => get("GET /runs", { run: id }), {
    keys: [id],
    on: { types: ["run"] },
    everyMs,
  });
  const summary = listed.data?.runs.find((run) => run.id === id);
  const isLive = summary !== undefined && summary.ended === undefined;
  useEffect(() => setEveryMs(isLive ? POLL_MS.counts : undefined), [isLive]);
  // Showing a run that waits reads all agents, so the cheap list says when it has changed. The
  // counts of an array change all the time, and come from the list alone.
  const phase = summary && [
    shownState(summary),
    summary.ended,
    summary.message,
    summary.unreachable,
  ];
  const laterMs = summary?.counts.RUNNING ? POLL_MS.running : POLL_MS.waiting;
  const read = useRead(() => get("GET /runs/:id", { id }), {
    keys: [id, summary && isArray(summary) ? phase : summary],
    everyMs: isLive ? laterMs : undefined,
  });
  const { data } = read;
  return {
    ...read,
    data: data && summary && isArray(summary) ? { ...data, counts: summary.counts } : data,
    refresh: () => {
      listed.refresh();
      read.refresh();
    },
  };
}

function OneRun({ id }: { readonly id: string }) {
  const read = useRun(id);
  const isUnknown = SchedulerError.is(read.error, "NOT_FOUND");
  const run = isUnknown ? undefined : read.data;
  return (
    <Page
      title={run?.name ?? id}
      badge={run && <RunBadge run={run} />}
      properties={run && propertiesOf(run)}
      command={["runs", "show", id]}
      actions={run ? actionsOf(run, read.refresh) : []}
    >
      <div>
        {isUnknown ? (
          <Empty>
            There is no such run, or you do not have permission to view it.{" "}
            <a href={pageLink("runs")}>All runs</a>
          </Empty>
        ) : (
          <Loaded read={read} what="the run" show={(shown) => <Details run={shown} />} />
        )}
      </div>
    </Page>
  );
}

function propertiesOf(run: Run) {
  const { id, role, owner, created, deadline, ended } = run;
  return {
    ID: <Id id={id} />,
    Number: run.number?.toString(),
    Type: kindOf(run),
    Team: role === "*" ? role : <a href={teamLink(role)}>{role}</a>,
    Owner: owner,
    Created: <Time at={created} />,
    "Total time": ended && formatSpan(Date.parse(ended) - Date.parse(created)),
    "Times out": !ended && deadline && <Time at={deadline} />,
    Ended: ended && <Time at={ended} />,
  };
}

function Details({ run }: { readonly run: Run }) {
  const choice = useChoice(run);
  const state = shownState(run);
  // An array's progress says more about its failures than the first one's message does.
  const message = isArray(run) && messageText(run) !== run.message ? undefined : run.message;
  return (
    <div class="run-page">
      <div>
        {message && <p class={stateMark(state) === "failed" ? "problem" : "warning"}>{message}</p>}
      </div>
      <div>{run.unreachable && <p class="warning">{run.unreachable.message}</p>}</div>
      <div>{state === "WAITING" && <Queued run={run} />}</div>
      <div>{isArray(run) && <ArrayProgress run={run} />}</div>
      <div>
        {isArray(run) && run.tasks.length > 0 && <Instances run={run} chosen={choice.instance} />}
      </div>
      <div>
        {run.gang && run.tasks.length > 0 && <Members run={run} chosen={choice.instance} />}
      </div>
      <div>
        <Output key={choice.instance} run={run} choice={choice} />
      </div>
      <div>{run.definition && <Definition run={run} definition={run.definition} />}</div>
    </div>
  );
}

function Definition({
  run,
  definition,
}: {
  readonly run: Run;
  readonly definition: RunDefinition;
}) {
  const tasks = tasksOf(definition);
  const each = (text: (task: (typeof tasks)[number]) => string | undefined) => {
    const texts = tasks.flatMap((task) => text(task) ?? []);
    return texts.length > 0 && texts.map((line) => <div>{line}</div>);
  };
  return (
    <Section title="Definition">
      <SizeFacts
        load={() => adviseRun(get, run)}
        keys={[run.id, run.state]}
        above={{
          Command: <code>{each(commandText)}</code>,
          Image: each(({ image }) => image),
          "Resources per task": each((task) => runRequestText(task, definition)),
          Settings: settingsText(definition),
          User: definition.user,
        }}
      />
    </Section>
  );
}
