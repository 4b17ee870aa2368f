/** Edits a file of jobs beside what it changes and when they would run. */
import type { SavedJob, ShownJob } from "../../../protocol/jobs/answers.ts";
import { formatCount } from "../../../std/readable.ts";
import { send } from "../../client/api.ts";
import { changeJobs } from "../../client/jobs.ts";
import { jobLink, pageLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { useStore } from "../../client/store.ts";
import { Confirm } from "../../parts/dialog.tsx";
import { Differences } from "../../parts/differences.tsx";
import { type Draft, FileEditor, openFile } from "../../parts/file-editor.tsx";
import { PlanView, useBoxes } from "../../parts/plan.tsx";
import { formatOf, jsonOfFile } from "../../text/definition/format.ts";
import { shownChange } from "../../text/differences.ts";
import { DueTimes } from "./due-times.tsx";

const example = (): string => `name: hello
command: date
cpus: 0.1
mem: 64M
schedule:
  cron: "30 2 * * MON-FRI"
  zone: ${new Intl.DateTimeFormat().resolvedOptions().timeZone}
# Or, instead of a schedule:
# parents: [another-job]
retries: 2
`;

const BOXES = {
  yes: "Allow this job to run more than 60 times an hour",
  anyway: "Save the job even though it cannot run yet",
  paused: "Create the job paused",
};

export function openEditor(job?: ShownJob): void {
  openFile({
    kind: "job",
    name: job?.name,
    example: example(),
    show: (draft) => <Editor {...draft} />,
  });
}

function Editor(props: Draft) {
  const { original, draft } = props;
  const file = useStore(draft);
  const { isTicked, box } = useBoxes(BOXES);
  const read = useRead(async () => send("POST /jobs", { plan: true }, await jsonOfFile(file)), {
    keys: [file],
    on: { types: ["job.saved", "job.deleted"] },
  });
  const { jobs = [], unchecked } = (!read.error && read.data) || {};
  const changed = jobs.filter(({ action }) => action !== "none");
  const applies = {
    yes: changed.some(({ preview }) => preview?.frequent),
    anyway: changed.some(({ misfit }) => misfit),
    paused: changed.some(({ action }) => action === "create"),
  };
  const flags = (["yes", "anyway", "paused"] as const).filter((flag) => applies[flag]);
  const act = async (): Promise<string> => {
    await changeJobs(
      "POST /jobs",
      { anyway: applies.anyway, paused: isTicked("paused") },
      await jsonOfFile(file),
    );
    draft.set(original);
    const [first, second] = changed;
    navigate(first && !second ? jobLink(first.name) : pageLink("jobs"));
    return `Saved ${formatCount(changed.length, "job")}`;
  };
  return (
    <Confirm
      label="Save"
      isReady={
        read.isCurrent &&
        changed.length > 0 &&
        flags.every((flag) => flag === "paused" || isTicked(flag))
      }
      command={[
        "job",
        "create",
        `job.${formatOf(file)}`,
        ...flags.filter(isTicked).map((flag) => `--${flag}`),
      ]}
      act={act}
    >
      <FileEditor what="A job or a list of jobs" plan={read} {...props} />
      <PlanView read={read} steps={changed} show={(job) => <Step key={job.name} {...job} />}>
        <p class="muted">{unchecked}</p>
        <div>{flags.map(box)}</div>
      </PlanView>
    </Confirm>
  );
}

function Step({ name, action, words, fields, preview, misfit, warnings = [] }: SavedJob) {
  return (
    <div>
      <p>
        {action === "create" ? "Create job " : "Update job "}
        <strong>{name}</strong>
        <br />
        <span class="muted">{words}</span>
      </p>
      <Differences of={fields.flatMap(shownChange)} />
      <div>{preview && <DueTimes {...preview} />}</div>
      <div>
        {warnings.map((warning) => (
          <p class="warning">{warning}</p>
        ))}
      </div>
      <div>{misfit && <p class="problem">{misfit}</p>}</div>
    </div>
  );
}
