/** Completion and hover text, both from the schema. */
import {
  autocompletion,
  type Completion,
  type CompletionContext,
  type CompletionResult,
  insertCompletionText,
  pickedCompletion,
  startCompletion,
} from "@codemirror/autocomplete";
import type { Extension } from "@codemirror/state";
import { hoverTooltip } from "@codemirror/view";
import { fieldUnder, type Suggestion, suggestionsAt } from "../../text/definition/completion.ts";
import type { Schema } from "../../text/definition/schema.ts";

export function helpFrom(schema: Schema): Extension {
  return [
    autocompletion({ override: [(context) => complete(schema, context)], icons: false }),
    hoverTooltip(({ state }, at) => {
      const found = fieldUnder(schema, state.doc.toString(), at);
      if (found === undefined) return null;
      const { name, types, description = "" } = found.field;
      const dom = described(`\`${name}\` (${types.join(" or ")}) ${description}`);
      return { pos: found.from, end: found.to, create: () => ({ dom }) };
    }),
  ];
}

function complete(schema: Schema, context: CompletionContext): CompletionResult | null {
  const { state, pos, explicit } = context;
  const { from, to, suggestions } = suggestionsAt(schema, state.doc.toString(), pos);
  // An unasked list of keys on each new line would take the Enter key.
  const isAfterKey = context.matchBefore(/: "?/) !== null;
  if (from === pos && !explicit && !isAfterKey) return null;
  // The same goes for a value that is complete.
  const typed = state.sliceDoc(from, to);
  if (!explicit && suggestions.some(({ isKey, label }) => !isKey && label === typed)) return null;
  return { from, options: suggestions.map((each) => optionOf(each, to - pos)) };
}

/** `rest` counts the characters of the word that stand after the cursor. */
function optionOf({ label, text, field, isKey }: Suggestion, rest: number): Completion {
  const { description, types, values } = field;
  return {
    label,
    detail: isKey ? types.join(" or ") : undefined,
    info: description ? () => described(description) : undefined,
    apply(view, completion, from, to) {
      view.dispatch({
        ...insertCompletionText(view.state, text, from, to + rest),
        annotations: pickedCompletion.of(completion),
      });
      if (text.endsWith(": ") && values.length > 0) startCompletion(view);
    },
  };
}

/** Descriptions mark code with backticks. */
function described(description: string): HTMLElement {
  const box = Object.assign(document.createElement("div"), { className: "cm-description" });
  for (const [at, part] of description.split("`").entries())
    box.appendChild(document.createElement(at % 2 === 0 ? "span" : "code")).textContent = part;
  return box;
}
