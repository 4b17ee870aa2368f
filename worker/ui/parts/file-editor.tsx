/** The dialog that edits a file. Its draft outlasts the dialog and a reload. */
import type { Child } from "hono/jsx/dom";
import { useMemo } from "hono/jsx/dom";
import type { DefinitionKind } from "../../protocol/definition-kind.ts";
import { draftOf } from "../client/preferences.ts";
import type { Read } from "../client/read.ts";
import { type Store, useStore } from "../client/store.ts";
import { sentenceOf } from "../text/answers.ts";
import { openDialog } from "./dialog.tsx";
import { CodeEditor, type EditorCode, WithEditor } from "./editor/editor.tsx";

export interface Draft {
  readonly code: EditorCode;
  readonly original: string;
  readonly draft: Store<string>;
}

interface File {
  readonly kind: DefinitionKind;
  /** Absent for a new definition. */
  readonly name: string | undefined;
  /** A stored definition, or the text of an example. */
  readonly start: object | string;
  show(draft: Draft): Child;
}

export function openFile(file: File): void {
  openDialog(
    file.name ? `Edit ${file.name}` : `New ${file.kind}`,
    <WithEditor kind={file.kind} show={(code) => <Drafted code={code} {...file} />} />,
  );
}

function Drafted({ code, kind, name = "", start, show }: File & Pick<Draft, "code">) {
  const draft = useMemo(() => {
    const original = typeof start === "string" ? start : code.yamlOf(start);
    return { code, original, draft: draftOf(`${kind} ${name}`, original) };
  }, []);
  return <div>{show(draft)}</div>;
}

interface FileEditorProps extends Draft {
  readonly what: string;
  /** The plan of the draft. */
  readonly plan: Read<unknown>;
}

export function FileEditor({ what, plan, code, original, draft }: FileEditorProps) {
  const file = useStore(draft);
  return (
    <CodeEditor
      code={code}
      label={`${what}, as JSON or YAML`}
      draft={draft}
      rejection={plan.isCurrent && plan.error ? sentenceOf(plan.error) : undefined}
      aside={
        <button
          type="button"
          class="link"
          disabled={file === original}
          onClick={() => draft.set(original)}
        >
          Discard the draft
        </button>
      }
    />
  );
}
