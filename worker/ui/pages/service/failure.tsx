/** A service's last failure, with its restart count and the last lines of that launch. */

import { IMAGE_NOTES } from "../../../protocol/files/task-output.ts";
import type { Failure, Service } from "../../../protocol/services/answers.ts";
import { type LastOutput, lastOutput, type OutputLine } from "../../../sdk/service-failure.ts";
import { formatCount } from "../../../std/readable.ts";
import { taskLink } from "../../client/links.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { colored } from "../../parts/log/colored.tsx";
import { Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { spansOf } from "../../text/log-lines.ts";
import { openVariables } from "./variables.tsx";

interface FailureProps {
  readonly title: string;
  readonly service: Service;
  readonly failure: Failure;
}

/** The agent reports the download of an image in the task's stderr. */
function isOwn({ stream, text }: OutputLine): boolean {
  return stream === "stdout" || !Object.values(IMAGE_NOTES).some((it) => text.startsWith(it));
}

export function LastFailure({ title, service, failure }: FailureProps) {
  const { id, restarts = 0, framework_id: framework } = service;
  const { at, task_id, state, message, hostname } = failure;
  // A task that its agent restarts keeps its ID.
  const read = useRead(() => lastOutput(operator, task_id, { framework }), { keys: [task_id, at] });
  const show = (output: LastOutput) =>
    output.state === "UNAVAILABLE" ? (
      <p class="warning">
        {`The output is unavailable. ${output.why} `}
        <button type="button" class="link" onClick={read.refresh}>
          Try again
        </button>
      </p>
    ) : (
      <div class="last-output" role="log" aria-live="off" aria-label={`Last output of ${id}`}>
        {output.lines.filter(isOwn).map(({ stream, text }) => (
          <div class={stream}>{colored(spansOf(text))}</div>
        ))}
        {!output.lines.some(isOwn) && "The task wrote no output."}
      </div>
    );
  return (
    <Section
      title={title}
      aside={
        <span class="failure-links">
          <button type="button" class="link" onClick={() => openVariables(id)}>
            Change a variable…
          </button>
          <a href={taskLink({ id: task_id, framework: { id: framework ?? "" } })}>Open the task</a>
        </span>
      }
    >
      <p>
        <State state={state} /> <Time at={at} />
        {hostname && ` on ${hostname}`}
        {message && `: ${message.replace(/\.$/, "")}`}
        {". "}
        <strong>{restarts > 0 && `Restarted ${formatCount(restarts, "time")}.`}</strong>
      </p>
      <Loaded read={read} what="the task's output" show={show} />
    </Section>
  );
}
