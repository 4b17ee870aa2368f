/** Underlines what is wrong, and writes the message below its line. */
import { completionStatus } from "@codemirror/autocomplete";
import { type Diagnostic, linter, setDiagnosticsEffect } from "@codemirror/lint";
import { type EditorState, type Extension, StateEffect, StateField } from "@codemirror/state";
import { Decoration, type DecorationSet, EditorView } from "@codemirror/view";
import { type Format, formatOf } from "../../text/definition/format.ts";
import { rejectedPlaces, syntaxProblem } from "../../text/definition/problems.ts";
import { Label } from "./label.ts";

/** A line is wrong for as long as it is half typed, so marks wait for a pause. */
const PAUSE_MS = 500;

/** The cluster's error about the present text. */
export const setRejection = StateEffect.define<string>();

const rejection = StateField.define<string>({
  create: () => "",
  update: (before, { effects, docChanged }) =>
    effects.findLast((effect) => effect.is(setRejection))?.value ?? (docChanged ? "" : before),
});

const messages = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(before, { effects, changes, newDoc }) {
    const found = effects.findLast((effect) => effect.is(setDiagnosticsEffect));
    if (found === undefined) return before.map(changes);
    const below = ({ from, message }: Diagnostic) =>
      Decoration.widget({
        widget: new Label("div", "cm-problem", message),
        block: true,
        side: 1,
      }).range(newDoc.lineAt(from).to);
    return Decoration.set(found.value.map(below), true);
  },
  provide: (field) => EditorView.decorations.from(field),
});

export function problemsIn(format: Format | undefined): Extension {
  return [
    rejection,
    messages,
    linter(({ state }) => diagnose(state, format), {
      delay: PAUSE_MS,
      needsRefresh: ({ state, startState }) =>
        state.field(rejection) !== startState.field(rejection) ||
        completionStatus(state) !== completionStatus(startState),
      tooltipFilter: () => [],
    }),
  ];
}

function diagnose(state: EditorState, format: Format | undefined): readonly Diagnostic[] {
  const file = state.doc.toString();
  if (file.trim() === "" || completionStatus(state) === "active") return [];
  const syntax = syntaxProblem(file, format ?? formatOf(file));
  const problems = syntax ? [syntax] : rejectedPlaces(file, state.field(rejection));
  return problems.map((problem) => ({ ...problem, severity: "error" }));
}
