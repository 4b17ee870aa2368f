/** The editor of a definition, and the loading of its code. */
import "./editor.css";
import { type Child, useLayoutEffect, useRef, useState } from "hono/jsx/dom";
import type { DefinitionKind } from "../../../protocol/definition-kind.ts";
import { useAttached } from "../../client/attached.ts";
import { errorOf } from "../../client/read.ts";
import type { Schema } from "../../text/definition/schema.ts";
import { Problem } from "../loaded.tsx";
import type { Editor, EditorOptions } from "./code-mirror.ts";

export type EditorCode = typeof import("./code-mirror.ts") & { readonly schema: Schema };

const SCHEMAS: { readonly [Kind in DefinitionKind]: () => Promise<{ default: Schema }> } = {
  service: () => import("../../../../docs/schemas/service.json"),
  job: () => import("../../../../docs/schemas/job.json"),
  run: () => import("../../../../docs/schemas/run.json"),
};

interface WithEditorProps {
  readonly kind: DefinitionKind;
  show(code: EditorCode): Child;
}

export function WithEditor({ kind, show }: WithEditorProps) {
  const [{ code, error }, setLoad] = useState<{ code?: EditorCode; error?: Error }>({});
  useLayoutEffect(() => {
    Promise.all([import("./code-mirror.ts"), SCHEMAS[kind]()]).then(
      ([module, schema]) => setLoad({ code: { ...module, schema: schema.default } }),
      (thrown: unknown) => setLoad({ error: errorOf(thrown) }),
    );
  }, []);
  return (
    <div class={code || error ? "with-editor" : "with-editor loading"}>
      <div>{code && show(code)}</div>
      {error && (
        <Problem
          error={error}
          lead="The editor did not load: the connection failed, or Rimrock was upgraded. Your draft is kept."
        >
          {/* Browsers remember a failed import, so only a new document helps. */}
          <button type="button" class="link" onClick={() => location.reload()}>
            Reload the page
          </button>
        </Problem>
      )}
    </div>
  );
}

interface CodeEditorProps extends Omit<EditorOptions, "schema"> {
  readonly code: EditorCode;
  /** The cluster's error about the present text. */
  readonly rejection: string | undefined;
  /** Stands beside the label. */
  readonly aside?: Child;
}

export function CodeEditor({ code, rejection = "", aside, ...options }: CodeEditorProps) {
  const box = useRef<HTMLDivElement>(null);
  const [editor, setEditor] = useState<Editor | undefined>(undefined);
  useAttached(() => {
    if (!box.current) return undefined;
    const opened = code.openEditor(box.current, { ...options, schema: code.schema });
    if (box.current.closest("dialog")) opened.focus();
    setEditor(opened);
    return opened.close;
  }, []);
  // The editor forgets the error with each change of the text, and the next may be the same.
  useAttached(() => void editor?.reject(rejection), [editor, rejection, options.draft.get()]);
  return (
    <div class="editor">
      <div class="editor-head">
        <span>{options.label}</span>
        {aside}
      </div>
      <div class="editor-box" ref={box} />
      <small>
        <kbd>Ctrl-Space</kbd> suggests, <kbd>F8</kbd> finds the next error, <kbd>Tab</kbd> leaves.
      </small>
    </div>
  );
}
