/** The dialog that edits a file. Its draft outlasts the dialog and a reload. */

import type { Child } from "hono/jsx/dom";
import { useMemo } from "hono/jsx/dom";
import { draftOf } from "../client/preferences.ts";
import { type Read, useRead } from "../client/read.ts";
import { type Store, useStore } from "../client/store.ts";
import { writtenFile } from "../client/written-file.ts";
import { sentenceOf } from "../text/answers.ts";
import { openDialog } from "./dialog.tsx";
import { CodeEditor, type EditorCode, WithEditor } from "./editor/editor.tsx";
import { Loaded } from "./loaded.tsx";

export interface Draft {
  readonly code: EditorCode;
  readonly original: string;
  readonly draft: Store<string>;
}

interface File {
  readonly kind: "service" | "job";
  /** Absent for a new definition. */
  readonly name: string | undefined;
  /** The text that a new definition starts with. */
  readonly example: string;
  show(draft: Draft): Child;
}

export function openFile(file: File): void {
  openDialog(
    file.name ? `Edit ${file.name}` : `New ${file.kind}`,
    <WithEditor kind={file.kind} show={(code) => <Opened code={code} {...file} />} />,
  );
}

function Opened(props: File & Pick<Draft, "code">) {
  const { kind, name, example, code } = props;
  const read = useRead(async () => (name ? code.yamlOf(await writtenFile(kind, name)) : example));
  return (
    <Loaded
      read={read}
      what="the definition"
      show={(original) => <Drafted {...props} original={original} />}
    />
  );
}

function Drafted({ code, kind, name = "", original, show }: File & Omit<Draft, "draft">) {
  const draft = useMemo(
    () => ({ code, original, draft: draftOf(`${kind} ${name}`, original) }),
    [],
  );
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
