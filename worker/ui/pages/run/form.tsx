/** The fields of a run. They and its JSON edit each other. */
import { useLayoutEffect, useRef } from "hono/jsx/dom";
import { fieldValue } from "../../parts/dialog.tsx";
import { Section } from "../../parts/page.tsx";
import {
  type Draft,
  type DraftField,
  draftTasks,
  fieldText,
  runFields,
  taskFields,
  withAnotherTask,
  withField,
  withoutTask,
  withTask,
} from "../../text/run-draft.ts";
import { setDraft } from "./draft.ts";

export function RunForm({ draft }: { readonly draft: Draft }) {
  const tasks = draftTasks(draft);
  return (
    <div>
      <div>
        {tasks.map((task, index) => (
          <Section
            key={index}
            title={tasks.length > 1 ? `Task ${index + 1}` : "Task"}
            aside={
              tasks.length > 1 && (
                <button
                  type="button"
                  class="link"
                  onClick={() => setDraft(withoutTask(draft, index))}
                >{`Remove task ${index + 1}`}</button>
              )
            }
          >
            <Fields
              fields={taskFields}
              of={task}
              set={(next) => setDraft(withTask(draft, index, next))}
            />
          </Section>
        ))}
      </div>
      <p class="controls">
        <button type="button" onClick={() => setDraft(withAnotherTask(draft))}>
          Add a task
        </button>
        <span class="muted">Multiple tasks start together on the same machine, like a pod.</span>
      </p>
      <Section title="Instances and placement">
        <Fields fields={runFields(draft)} of={draft} set={setDraft} />
        <p>
          <label>
            <input
              type="checkbox"
              checked={Boolean(draft.gang)}
              onChange={() => setDraft({ ...draft, gang: draft.gang ? undefined : {} })}
            />{" "}
            Gang: start all instances together, or none
          </label>
        </p>
      </Section>
    </div>
  );
}

function Fields({
  fields,
  of,
  set,
}: {
  readonly fields: readonly DraftField[];
  readonly of: Draft;
  set(next: Draft): void;
}) {
  return (
    <div class="run-fields">
      {fields.map((field) => (
        <SharedField
          key={field.key}
          field={field}
          text={fieldText(of[field.key])}
          onText={(text) => set(withField(of, field, text))}
        />
      ))}
    </div>
  );
}

/** Follows `text`, except while somebody types in it. */
export function SharedField({
  field: { key, label, hint, hasLines },
  text,
  onText,
}: {
  readonly field: DraftField;
  readonly text: string;
  onText(text: string): void;
}) {
  const ref = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (ref.current && ref.current !== document.activeElement) ref.current.value = text;
  }, [text]);
  const props = {
    ref,
    name: key,
    placeholder: hint,
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: false,
    onInput: (event: Event) => onText(fieldValue(event)),
  } as const;
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: both branches are controls.
    <label class="field">
      {label}
      {hasLines ? <textarea {...props} /> : <input type="text" {...props} />}
    </label>
  );
}
