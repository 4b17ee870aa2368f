/** Run something: a form beside its JSON, and where it would start. */
import "./run.css";
import { useEffect, useRef, useState } from "hono/jsx/dom";
import type { RunFit } from "../../../protocol/runs/runs.ts";
import { send } from "../../client/api.ts";
import { agentLink, runLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { errorOf, isRetried, type Read, useRead } from "../../client/read.ts";
import { useRequestKey } from "../../client/request-key.ts";
import { useStore } from "../../client/store.ts";
import { Command } from "../../parts/copy.tsx";
import { CodeEditor, WithEditor } from "../../parts/editor/editor.tsx";
import { Problem } from "../../parts/loaded.tsx";
import { Page, Section } from "../../parts/page.tsx";
import { commandWords, type Draft, draftTasks, parseDraft } from "../../text/run-draft.ts";
import { draftText } from "./draft.ts";
import { RunForm } from "./form.tsx";

/** Each plan reads the agents, so it waits for a pause in the typing. */
const PAUSE_MS = 300;

export function NewRun() {
  const text = useStore(draftText);
  const parsed = parseDraft(text);
  const lastValid = useRef<Draft>({});
  if (parsed.ok) lastValid.current = parsed.value;
  const draft = lastValid.current ?? {};
  const isComplete = parsed.ok && draftTasks(draft).every(({ command }) => command);
  const plan = usePlan(isComplete ? JSON.stringify(draft) : "");
  return (
    <Page
      title="New run"
      summary="Runs a command once on the cluster. The run continues after you close this page."
      command={["run", "--help"]}
    >
      <div class="columns run-new">
        <fieldset disabled={!parsed.ok}>
          <RunForm draft={draft} />
        </fieldset>
        <div>
          <Section title="Definition">
            <WithEditor
              kind="run"
              show={(code) => (
                <CodeEditor
                  code={code}
                  label="Definition as JSON"
                  format="json"
                  draft={draftText}
                  rejection={plan.isCurrent ? plan.error?.message : undefined}
                />
              )}
            />
          </Section>
          <Section title="Plan">
            <Start
              isComplete={isComplete}
              plan={plan}
              draft={draft}
              mistake={parsed.ok ? undefined : parsed.error}
            />
          </Section>
        </div>
      </div>
    </Page>
  );
}

interface StartProps {
  readonly draft: Draft;
  readonly mistake: string | undefined;
  readonly isComplete: boolean;
  readonly plan: Read<RunFit | null>;
}

function Start({ draft, mistake, isComplete, plan }: StartProps) {
  const json = JSON.stringify(draft);
  const [outcome, setOutcome] = useState<Error | "BUSY" | undefined>(undefined);
  const key = useRequestKey(json);
  const start = () => {
    setOutcome("BUSY");
    send("POST /runs", { key }, json).then(
      ({ id }) => navigate(runLink(id)),
      (thrown: unknown) => setOutcome(errorOf(thrown)),
    );
  };
  return (
    <div>
      <div role="status">
        {isComplete ? (
          <Fit plan={plan} />
        ) : (
          <p class={mistake ? "problem" : "muted"}>
            {mistake ?? "Enter a command for each task to see which machines can run it."}
          </p>
        )}
      </div>
      <div>
        {outcome instanceof Error && (
          <Problem
            error={outcome}
            lead={isRetried(outcome) ? "It is safe to try again." : "The run was rejected."}
          />
        )}
      </div>
      <p>
        <button
          type="button"
          class="primary"
          disabled={!isComplete || outcome === "BUSY"}
          onClick={start}
        >
          Run
        </button>
      </p>
      <p>{isComplete && !plan.error && <Command words={commandWords(draft)} />}</p>
    </div>
  );
}

function usePlan(json: string): Read<RunFit | null> {
  const [asked, setAsked] = useState(json);
  useEffect(() => {
    const timer = setTimeout(() => setAsked(json), PAUSE_MS);
    return () => clearTimeout(timer);
  }, [json]);
  const read = useRead(async () => (asked ? send("POST /runs/plan", {}, asked) : null), {
    keys: [asked],
    everyMs: 60_000,
  });
  return { ...read, isCurrent: read.isCurrent && asked === json };
}

function Fit({ plan: { data, error } }: { readonly plan: Read<RunFit | null> }) {
  if (error) return <p class="problem">{error.message}</p>;
  if (!data) return <p class="muted">Checking for free resources…</p>;
  return (
    <p class={data.starts === "NOW" ? "controls" : "controls warning"}>
      <span>{data.starts === "NOW" ? data.sentence : `The run would wait. ${data.sentence}`}</span>
      {data.agents.map(({ id, hostname }) => (
        <a key={id} href={agentLink(id)}>
          {hostname}
        </a>
      ))}
    </p>
  );
}
