/** Edits a service file beside its plan. The draft outlasts the dialog and a reload. */

import { useLayoutEffect, useRef } from "hono/jsx/dom";
import type { Plan, Service } from "../../../protocol/services/answers.ts";
import { pageLink, serviceLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { draftOf } from "../../client/preferences.ts";
import { type Store, useStore } from "../../client/store.ts";
import { fieldValue, openDialog } from "../../parts/dialog.tsx";
import { isJson, Planned } from "./planned.tsx";

const EXAMPLE = `id: /hello
cmd: python3 -m http.server $PORT0
instances: 2
cpus: 0.1
mem: 64
healthChecks:
  - protocol: HTTP
    path: /
    intervalSeconds: 2
`;

export function openEditor(service?: Service): void {
  const original = service ? JSON.stringify(service.definition, null, 2) : EXAMPLE;
  const draft = draftOf(`service ${service?.id ?? ""}`, original);
  openDialog(
    service ? `Edit ${service.id}` : "New service",
    <Editor original={original} draft={draft} />,
  );
}

function Editor({ original, draft }: { readonly original: string; readonly draft: Store<string> }) {
  const file = useStore(draft);
  const area = useRef<HTMLTextAreaElement>(null);
  const fill = (text: string): void =>
    area.current?.setRangeText(text, 0, area.current.value.length, "start");
  useLayoutEffect(() => fill(file), []);
  const discard = (): void => {
    fill(original);
    draft.set(original);
  };
  const onDone = ({ services: [first, second] }: Plan): void => {
    discard();
    navigate(first && !second ? serviceLink(first.id) : pageLink("services"));
  };
  const name = isJson(file) ? "service.json" : "service.yaml";
  return (
    <div class="service-editor">
      <Planned
        label="Deploy"
        path=""
        file={file}
        command={["service", "deploy", name]}
        onDone={onDone}
      >
        <label>
          An app, a pod or a group, as JSON or YAML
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
      </Planned>
    </div>
  );
}
