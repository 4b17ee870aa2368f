/** What a new cluster shows instead of empty charts. */
import type { Child } from "hono/jsx/dom";
import { Check } from "lucide";
import type { Survey } from "../../../sdk/attention/survey.ts";
import { formatCount } from "../../../std/readable.ts";
import { shellLine } from "../../../std/shell-words.ts";
import { PREFIX } from "../../client/links.ts";
import { errorOf } from "../../client/read.ts";
import { Command, Copyable } from "../../parts/copy.tsx";
import { Icon } from "../../parts/icon.tsx";
import { notify } from "../../parts/notice.tsx";
import { Section } from "../../parts/page.tsx";
import { totalOf } from "./summary.ts";

/** A cluster that has run more tasks is in use, even while it is idle. */
const TRIAL_TASKS = 10;
const LIVE = ["TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_UNREACHABLE"];

export function isNew({ counts: { services, jobs, tasks, agents }, fleets }: Survey): boolean {
  if (totalOf(agents) === 0 && !fleets) return true;
  // Services or jobs that could not be counted may well exist.
  if (services === undefined || jobs === undefined) return false;
  const work = totalOf(services) + totalOf(jobs) + totalOf(tasks, LIVE);
  return work === 0 && totalOf(tasks) <= TRIAL_TASKS;
}

const addMachine = async () => (await import("../agents/add-machine.tsx")).addMachine();
const newService = async () => (await import("../service/editor.tsx")).openEditor();

export function FirstSteps({ counts, fleets = 0 }: Survey) {
  const agents = totalOf(counts.agents) - totalOf(counts.agents, ["GONE", "REMOVED"]);
  const done = [
    agents + fleets > 0,
    totalOf(counts.tasks, ["TASK_FINISHED"]) > 0,
    totalOf(counts.services) > 0,
  ];
  const step = (at: number) => ({
    at,
    isDone: done[at] === true,
    isNext: done.indexOf(false) === at,
  });
  const button = (at: number, label: string, open: () => Promise<void>) => (
    <button
      type="button"
      class={step(at).isNext ? "primary" : ""}
      onClick={() => open().catch((thrown) => notify(errorOf(thrown).message))}
    >
      {label}
    </button>
  );
  const progress = <span class="muted">{`${done.filter(Boolean).length} of 3 done`}</span>;
  return (
    <Section title="Three steps to your first service" aside={progress}>
      <ol class="steps">
        <Step {...step(0)} title="Add a machine">
          <p>{machinesText({ agents, fleets })}</p>
          <div>{button(0, "Add a machine…", addMachine)}</div>
        </Step>
        <Step {...step(1)} title="Run a command">
          <p>Connect your terminal to the cluster, and check that a machine runs your command.</p>
          <div>
            <Copyable text={shellLine(["rimrock", "login", location.origin + PREFIX])} />
            <Command words={["run", "--", "echo", "hello"]} />
          </div>
        </Step>
        <Step {...step(2)} title="Deploy a service">
          <p>
            A service keeps its instances running, and rolls back an update that fails. Start from
            an example, in the browser or in a file.
          </p>
          <div>
            {button(2, "New service…", newService)}
            <Copyable text="rimrock init service web" />
            <Command words={["apply", "-f", "web.yaml", "--wait"]} />
          </div>
        </Step>
      </ol>
    </Section>
  );
}

function machinesText({ agents, fleets }: Readonly<Record<"agents" | "fleets", number>>): string {
  if (fleets > 0) return "A fleet starts machines when work waits.";
  return agents > 0
    ? `${formatCount(agents, "machine has", "machines have")} joined the cluster.`
    : "Tasks run on your own Linux machines. One command installs the agent, which connects out to this cluster, even from behind NAT.";
}

interface StepProps {
  readonly at: number;
  readonly title: string;
  readonly isDone: boolean;
  readonly isNext: boolean;
  readonly children?: Child;
}

function Step({ at, title, isDone, isNext, children }: StepProps) {
  return (
    <li class={isDone ? "is-done" : ""} aria-current={isNext ? "step" : "false"}>
      <span class="step-number" aria-hidden="true">
        {isDone ? <Icon of={Check} /> : String(at + 1)}
      </span>
      <h3>
        {title}
        <span class="unseen">{isDone ? " (done)" : ""}</span>
      </h3>
      {children}
    </li>
  );
}
