/** Starts a run by hand, with a field for each of the job's parameters. */
import { useState } from "hono/jsx/dom";
import type { ShownJob } from "../../../protocol/jobs/answers.ts";
import type { Parameter } from "../../../protocol/jobs/job.ts";
import { changeJobs } from "../../client/jobs.ts";
import { jobLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { useRequestKey } from "../../client/request-key.ts";
import { Confirm, fieldValue } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";

export function RunNow({
  job: { name, definition, counts, children },
}: {
  readonly job: ShownJob;
}) {
  const declared = Object.entries(definition.parameters);
  const [given, setGiven] = useState(new Map<string, string>());
  const [words, setWords] = useState<readonly string[]>([]);
  const input = { parameters: Object.fromEntries(given), arguments: words };
  const key = useRequestKey(JSON.stringify(input));
  const act = async (): Promise<string> => {
    const { due } = await changeJobs("POST /jobs/run", { name, key }, input);
    navigate(jobLink(name, { due }));
    return `Queued a run of ${name}`;
  };
  const flags = [...given].flatMap((pair) => ["--param", pair.join("=")]);
  return (
    <Confirm
      label="Run"
      isReady={declared.every(
        ([each, parameter]) => given.has(each) || parameter.default !== undefined,
      )}
      command={["job", "run", name, ...flags, ...(words.length > 0 ? ["--", ...words] : [])]}
      act={act}
    >
      <p>
        {counts.running + counts.waiting > 0 && definition.overlap !== "allow"
          ? "The run starts after the previous run finishes."
          : "The run starts as soon as a machine has enough free resources."}
        {children.length > 0 &&
          ` If it succeeds, it can trigger these downstream jobs: ${children.join(", ")}.`}
      </p>
      <div>
        {declared.map(([each, parameter]) =>
          fieldOf(each, parameter, (text) => setGiven((old) => new Map(old).set(each, text))),
        )}
      </div>
      <details>
        <summary>Append arguments to the command</summary>
        <label>
          One argument per line
          <textarea
            spellcheck={false}
            onInput={(event) => setWords(fieldValue(event).split("\n").filter(Boolean))}
          />
        </label>
      </details>
    </Confirm>
  );
}

function fieldOf(
  name: string,
  { default: initial, choices, description }: Parameter,
  onText: (text: string) => void,
) {
  const label =
    name + (initial === undefined ? " (required)" : "") + (description ? `: ${description}` : "");
  if (!choices) return <Field key={name} label={label} initial={initial} onText={onText} />;
  return (
    <label key={name}>
      {label}
      <select onChange={(event) => onText(fieldValue(event))}>
        {initial === undefined && <option hidden>Choose…</option>}
        {choices.map((choice) => (
          <option key={choice} value={choice} selected={choice === initial}>
            {choice}
          </option>
        ))}
      </select>
    </label>
  );
}
