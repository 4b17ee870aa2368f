/** What can be done to a job and to one of its runs. Each asks first. */
import { useState } from "hono/jsx/dom";
import type { JobRun, ShownJob } from "../../../protocol/jobs/answers.ts";
import { formatCount } from "../../../std/readable.ts";
import { changeJobs } from "../../client/jobs.ts";
import { pageLink } from "../../client/links.ts";
import { navigate, setParameters } from "../../client/location.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { exactTime } from "../../parts/time.tsx";
import { openEditor } from "./editor.tsx";
import { RunNow } from "./run-now.tsx";

export function jobActions(job: ShownJob): readonly PageAction[] {
  const { name } = job;
  const { label } = switchOf(job);
  return [
    {
      label: "Run now…",
      title: `Run ${name} now`,
      keys: ["r"],
      run: () => openDialog(`Run ${name} now?`, <RunNow job={job} />),
    },
    { label: `${label}…`, title: `${label} ${name}`, keys: ["p"], run: () => confirmSwitch(job) },
    { label: "Edit…", title: `Edit ${name}`, keys: ["e"], run: () => openEditor(job) },
    {
      label: "Delete…",
      title: `Delete ${name}`,
      keys: ["X"],
      isDestructive: true,
      run: () => confirmDelete(job),
    },
  ];
}

function switchOf({ paused }: ShownJob) {
  return paused
    ? {
        label: "Resume",
        effect:
          "The job runs again at its next scheduled time. Runs that were skipped while it was paused are not caught up.",
      }
    : {
        label: "Pause",
        effect:
          "Scheduled runs are skipped until you resume the job. Running tasks keep running, and you can still start the job manually.",
      };
}

function confirmSwitch(job: ShownJob): void {
  const { name } = job;
  const { label, effect } = switchOf(job);
  const verb = label === "Pause" ? "pause" : "resume";
  const act = () => changeJobs(`POST /jobs/${verb}`, { name }).then(() => `${label}d ${name}`);
  openDialog(
    `${label} ${name}?`,
    <Confirm label={label} command={["job", verb, name]} act={act}>
      <p>{effect}</p>
    </Confirm>,
  );
}

function confirmDelete({ name, counts, children }: ShownJob): void {
  const live = counts.running + counts.waiting;
  const act = async (): Promise<string> => {
    await changeJobs("POST /jobs/delete", { name });
    navigate(pageLink("jobs"));
    return `Deleted ${name}`;
  };
  openDialog(
    `Delete ${name}?`,
    <Confirm label="Delete" isDestructive typed={name} command={["job", "delete", name]} act={act}>
      <p>{`This deletes the job and its history${live > 0 ? `, and kills ${formatCount(live, "run")}` : ""}.`}</p>
      {children.length > 0 && (
        <p class="warning">
          These jobs run after {name}: {children.join(", ")}. They will run after its parent jobs
          instead, or only manually if no parent job is left.
        </p>
      )}
    </Confirm>,
  );
}

export function runActions(run: JobRun): readonly PageAction[] {
  if (!run.ended)
    return [{ label: "Kill…", title: "Kill the run", keys: ["x"], run: () => confirmKill(run) }];
  if (run.state === "succeeded" || run.span) return [];
  return [
    { label: "Restart…", title: "Restart the run", keys: ["R"], run: () => confirmRestart(run) },
  ];
}

function confirmKill({ job: name, due }: JobRun): void {
  const act = () => changeJobs("POST /jobs/kill", { name, due }).then(() => "Killing the run");
  openDialog(
    `Kill this run of ${name}?`,
    <Confirm label="Kill 1 run" isDestructive command={["job", "kill", name, due]} act={act}>
      <p>{`The run scheduled for ${exactTime(due)} is killed and not retried.`}</p>
    </Confirm>,
  );
}

export function confirmRestart(run: JobRun): void {
  const isHeldUp = run.state === "skipped" && run.cause === "parents";
  const origin = isHeldUp ? "the upstream job that did not succeed" : run.job;
  openDialog(`Restart from ${origin}?`, <Restart run={run} origin={origin} />);
}

function Restart({ run, origin }: { readonly run: JobRun; readonly origin: string }) {
  const { job: name, due, instances } = run;
  const [failed, setFailed] = useState(false);
  const act = async (): Promise<string> => {
    const { runs } = await changeJobs("POST /jobs/retry", { name, due, ...(failed && { failed }) });
    setParameters({ due, attempt: "" });
    return `Restarted ${formatCount(runs.length, "run")}`;
  };
  return (
    <Confirm
      label="Restart"
      command={["job", "retry", name, due, ...(failed ? ["--failed"] : [])]}
      act={act}
    >
      <p>
        This repeats the run scheduled for {exactTime(due)}, starting from {origin}, followed by the
        downstream jobs that were blocked. Runs that succeeded are not repeated.
      </p>
      {instances && (
        <label>
          <input type="checkbox" checked={failed} onInput={() => setFailed(!failed)} /> Repeat only
          the instances that did not succeed
        </label>
      )}
    </Confirm>
  );
}
