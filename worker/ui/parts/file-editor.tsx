/** The text of a file, as JSON or YAML. Its draft outlasts the dialog and a reload. */
import "./plan.css";
import { useLayoutEffect, useRef } from "hono/jsx/dom";
import { parseYaml } from "../../sdk/definition-yaml.ts";
import { repeatedKey } from "../../std/repeated-key.ts";
import { type Store, useStore } from "../client/store.ts";
import { fieldValue } from "./dialog.tsx";

export interface Draft {
  readonly original: string;
  readonly draft: Store<string>;
}

export function FileEditor({ what, original, draft }: Draft & { readonly what: string }) {
  const file = useStore(draft);
  const area = useRef<HTMLTextAreaElement>(null);
  const fill = (text: string): void =>
    area.current?.setRangeText(text, 0, area.current.value.length, "start");
  useLayoutEffect(() => fill(file), []);
  const discard = (): void => {
    fill(original);
    draft.set(original);
  };
  return (
    <div class="file-editor">
      <label>
        {`${what}, as JSON or YAML`}
        <textarea
          ref={area}
          spellcheck={false}
          autocapitalize="off"
          onInput={(event) => draft.set(fieldValue(event))}
        />
      </label>
      <button type="button" class="link" disabled={file === original} onClick={discard}>
        Discard the draft
      </button>
    </div>
  );
}

export function formatOf(file: string): "json" | "yaml" {
  return /^\s*[{[]/.test(file) ? "json" : "yaml";
}

export async function jsonOfFile(file: string): Promise<string> {
  if (formatOf(file) === "json") {
    const value: unknown = JSON.parse(file);
    const repeated = repeatedKey(file);
    if (repeated !== undefined) throw new Error(`Invalid definition: ${repeated}.`);
    return JSON.stringify(value);
  }
  const parsed = await parseYaml(file);
  if (!parsed.ok) throw new Error(`Invalid definition: ${parsed.error}.`);
  return JSON.stringify(parsed.value.length > 1 ? parsed.value : (parsed.value[0] ?? null));
}
