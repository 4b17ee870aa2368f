/** A change to services that can be confirmed only once its plan is shown. */
import type { Child } from "hono/jsx/dom";
import type {
  Changed,
  ChangeParameters,
  Plan,
  PlannedService,
} from "../../../protocol/services/answers.ts";
import { type Read, useRead } from "../../client/read.ts";
import { Confirm } from "../../parts/dialog.tsx";
import { Differences } from "../../parts/differences.tsx";
import { PlanView, useBoxes } from "../../parts/plan.tsx";
import { shownChange } from "../../text/differences.ts";

interface PlannedProps {
  readonly label: string;
  request(options: ChangeParameters): Promise<Changed>;
  /** The plan is read again when this file or the command changes. */
  readonly file?: string;
  readonly command?: readonly string[];
  /** What the next `apply` does to this change. */
  readonly note?: string;
  /** False while a field that the plan does not depend on is empty. */
  readonly isReady?: boolean;
  onDone?(plan: Plan): void;
  /** Stands beside the plan, and can show its error. */
  editor?(plan: Read<unknown>): Child;
  readonly children?: Child;
}

export function Planned(props: PlannedProps) {
  const { label, request, file, command, note, isReady = true, onDone, editor, children } = props;
  const { isTicked, box } = useBoxes(CONSENTS);
  const read = useRead(() => request({ plan: true }), {
    keys: [command, file],
    on: { types: ["service"] },
  });
  const { services = [], locked_by = [] } = (!read.error && read.data?.plan) || {};
  const changed = services.filter(({ action }) => action !== "none");
  const lost = changed.find(({ action, destroys_data }) => action === "delete" || destroys_data);
  const needs = {
    force: locked_by.length > 0,
    anyway: changed.some(({ misfit }) => misfit?.impossible),
  };
  const flags = (["force", "anyway"] as const).filter((flag) => needs[flag]);
  const act = async (): Promise<string> => {
    const { plan, deployment } = await request(needs);
    onDone?.(plan);
    return deployment ? "Deployment started" : "No changes";
  };
  return (
    <Confirm
      label={label}
      isDestructive={lost !== undefined}
      isReady={isReady && read.isCurrent && changed.length > 0 && flags.every(isTicked)}
      typed={lost?.id}
      command={command && [...command, ...flags.map((flag) => `--${flag}`)]}
      act={act}
    >
      <div>{editor?.(read) ?? children}</div>
      <PlanView read={read} steps={changed} show={(step) => <Step key={step.id} {...step} />}>
        {flags.map(box)}
      </PlanView>
      <div>{note && <p class="warning">{note}</p>}</div>
    </Confirm>
  );
}

const CONSENTS = {
  force: "Replace the deployment in progress",
  anyway: "Deploy anyway: instances wait until a machine can run them",
};

function Step({ id, summary, fields, misfit, destroys_data, warnings = [] }: PlannedService) {
  const differences = fields.flatMap(({ restarts, ...change }) =>
    shownChange(change).map((difference) => ({ ...difference, restarts })),
  );
  // The summaries of older masters do not name the service.
  const title = summary.includes(id) ? summary : `${id} ${summary}`;
  const at = title.indexOf(id);
  return (
    <div>
      <p>
        {title.slice(0, at)}
        <strong>{id}</strong>
        {title.slice(at + id.length)}
      </p>
      <Differences of={differences} />
      {destroys_data && (
        <p class="problem">This deletes the data on the service's persistent volumes.</p>
      )}
      <div>
        {warnings.map((warning) => (
          <p class="warning">{warning}</p>
        ))}
      </div>
      {misfit && <p class={misfit.impossible ? "problem" : "warning"}>{misfit.why}</p>}
    </div>
  );
}
