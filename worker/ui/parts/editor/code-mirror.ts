/** CodeMirror, set up for definitions. Import it on demand only: it outweighs the first view. */
import { acceptCompletion } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { indentOnInput } from "@codemirror/language";
import { nextDiagnostic } from "@codemirror/lint";
import {
  EditorView,
  highlightActiveLineGutter,
  highlightSpecialChars,
  keymap,
  lineNumbers,
} from "@codemirror/view";
import type { Store } from "../../client/store.ts";
import type { Format } from "../../text/definition/format.ts";
import type { Schema } from "../../text/definition/schema.ts";
import { foldedFiles } from "./folded-files.ts";
import { helpFrom } from "./help.ts";
import { problemsIn, setRejection } from "./problems.ts";
import { theme } from "./theme.ts";

export { yamlOf } from "../../../sdk/write-yaml.ts";

export interface EditorOptions {
  readonly label: string;
  readonly schema: Schema;
  /** The editor writes to it, and follows what others write. */
  readonly draft: Store<string>;
  /** Default: either. */
  readonly format?: Format;
}

export interface Editor {
  /** Marks the places that the cluster's error names. An empty text removes the marks. */
  reject(error: string): void;
  focus(): void;
  close(): void;
}

export function openEditor(parent: Element, options: EditorOptions): Editor {
  const { label, schema, draft, format } = options;
  const view = new EditorView({
    parent,
    doc: draft.get(),
    extensions: [
      // JSON is YAML too.
      yaml(),
      lineNumbers(),
      highlightActiveLineGutter(),
      highlightSpecialChars(),
      history(),
      indentOnInput(),
      helpFrom(schema),
      problemsIn(format),
      foldedFiles,
      theme,
      // Tab does not indent, so that it can move the focus on.
      keymap.of([
        { key: "Tab", run: acceptCompletion },
        { key: "F8", run: nextDiagnostic },
        ...defaultKeymap,
        ...historyKeymap,
      ]),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
      EditorView.updateListener.of(({ docChanged, state }) => {
        if (docChanged) draft.set(state.doc.toString());
      }),
    ],
  });
  const unsubscribe = draft.subscribe(() => {
    const { doc } = view.state;
    if (draft.get() !== doc.toString())
      view.dispatch({ changes: { from: 0, to: doc.length, insert: draft.get() } });
  });
  return {
    reject: (error) => view.dispatch({ effects: setRejection.of(error) }),
    focus: () => view.focus(),
    close() {
      unsubscribe();
      view.destroy();
    },
  };
}
