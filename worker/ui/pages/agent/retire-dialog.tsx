/** Shows the plan for retiring an agent, and carries it out. */

import { useState } from "hono/jsx/dom";
import { shortId } from "../../../protocol/ids.ts";
import { DataLossError } from "../../../sdk/agent-operations/remains.ts";
import {
  planRetirement,
  type RetirementOptions,
  type RetirementPlan,
} from "../../../sdk/agent-operations/retire.ts";
import { isRefusal, type OperationCallbacks } from "../../../sdk/operation.ts";
import { formatDuration } from "../../../std/duration.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { AgentChoice, useOperation } from "../../parts/operation.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { DurationField, msOf } from "./duration-field.tsx";
import { type NamedAgent, operandOf } from "./operand.ts";

const CONSENT = "Give up the data that cannot be moved";

export function openRetire(agent: NamedAgent): void {
  openDialog(`Retire ${agent.hostname}`, <RetireDialog {...agent} />);
}

function RetireDialog(agent: NamedAgent) {
  const { run, log } = useOperation();
  const [to, setTo] = useState("");
  const [discardData, setDiscardData] = useState(false);
  const [isRunning, setIsRunning] = useState(false);
  const [done, setDone] = useState<readonly string[]>([]);
  const [deadline, setDeadline] = useState("");
  const deadlineMs = msOf(deadline);
  const isValid = deadlineMs !== undefined || deadline.trim() === "";
  const options = { agent: agent.id, to: to || undefined, discardData, deadlineMs };
  const read = useRead(() => planRetirement(operator, options), { keys: [options] });
  const shown = read.isCurrent && !read.error ? read.data : undefined;
  const refusal = shown && refusalOf(shown);
  const retire = async (callbacks: OperationCallbacks): Promise<string> => {
    const plan = await planRetirement(operator, options, {
      ...callbacks,
      confirm: ({ text }) => window.confirm(text),
      onStepDone: (line) => setDone((old) => [...old, line]),
    });
    // The consent is for the pauses and losses that the dialog has shown.
    if (plan.fingerprint !== shown?.fingerprint)
      throw new Error("The plan has changed. Review it, and confirm again.");
    await plan.run();
    return `Retired ${agent.hostname}. You can now uninstall the agent on the machine.`;
  };
  const act = (): Promise<string> => {
    setIsRunning(true);
    return run(retire).catch((error: unknown) => {
      setIsRunning(false);
      read.refresh();
      throw error instanceof DataLossError ? new Error(explained(error)) : error;
    });
  };
  return (
    <Confirm
      label="Retire"
      isDestructive
      isReady={isValid && shown !== undefined && shown.steps.length > 0 && refusal === undefined}
      typed={agent.hostname}
      command={isValid ? ["agent", "retire", operandOf(agent), ...flagsOf(options)] : undefined}
      act={act}
    >
      <Loaded read={read} what="the plan" show={(plan) => <Steps {...plan} />} />
      <div>{refusal && !isRunning && <p class="problem">{explained(refusal)}</p>}</div>
      <div hidden={isRunning}>
        {(discardData || refusal instanceof DataLossError) && (
          <label>
            <input
              type="checkbox"
              checked={discardData}
              onInput={() => setDiscardData(!discardData)}
            />{" "}
            {CONSENT}
          </label>
        )}
      </div>
      <div hidden={isRunning}>
        <AgentChoice
          label="Move volumes to"
          placeholder="Any machine with room"
          exceptId={agent.id}
          onAgent={setTo}
        />
      </div>
      <div hidden={isRunning}>
        <DurationField
          label="Deadline"
          value={deadline}
          onInput={setDeadline}
          isValid={isValid}
          help="How long jobs and runs may take to finish, such as 3h. Leave it empty for the default."
        />
      </div>
      <Progress done={done} />
      {log}
    </Confirm>
  );
}

function flagsOf({ to, deadlineMs, discardData }: RetirementOptions): readonly string[] {
  return [
    ...(to ? ["--to", shortId(to)] : []),
    ...(deadlineMs === undefined ? [] : ["--deadline", formatDuration(deadlineMs)]),
    ...(discardData ? ["--discard-data"] : []),
  ];
}

function Steps({ steps, warnings }: RetirementPlan) {
  return (
    <div>
      <ol class="agent-steps" aria-label="Plan">
        {steps.map((step) => (
          <li key={step}>{step}</li>
        ))}
      </ol>
      {steps.length === 0 && <p>This machine is already retired.</p>}
      <Warnings texts={warnings.map(capitalized)} />
    </div>
  );
}

function Progress({ done }: { readonly done: readonly string[] }) {
  return (
    <div>
      <p>
        Volumes are copied through your browser, so keep this dialog open and this tab visible. If
        it closes halfway, no data is lost, and paused services start again within about a minute. A
        drain that has begun continues. <strong>Choosing Retire again is safe</strong>, and
        continues with what is left.
      </p>
      <div aria-live="polite">
        {done.map((line) => (
          <p key={line}>{`✓ ${capitalized(line)}`}</p>
        ))}
      </div>
    </div>
  );
}

function refusalOf(plan: RetirementPlan): Error | undefined {
  try {
    plan.check();
    return undefined;
  } catch (error) {
    if (isRefusal(error)) return error;
    throw error;
  }
}

function explained(error: Error): string {
  return capitalized(
    error instanceof DataLossError ? error.explain(`select “${CONSENT}”`) : error.message,
  );
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
