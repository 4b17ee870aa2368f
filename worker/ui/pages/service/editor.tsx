/** Edits a service file beside its plan. */

import type { Plan, Service } from "../../../protocol/services/answers.ts";
import { send } from "../../client/api.ts";
import { pageLink, serviceLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { draftOf } from "../../client/preferences.ts";
import { useStore } from "../../client/store.ts";
import { openDialog } from "../../parts/dialog.tsx";
import { type Draft, FileEditor, formatOf, jsonOfFile } from "../../parts/file-editor.tsx";
import { Planned } from "./planned.tsx";

const EXAMPLE = `name: hello
command: python3 -m http.server $PORT_HTTP
ports: [http]
instances: 2
cpus: 0.1
mem: 64M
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

function Editor({ original, draft }: Draft) {
  const file = useStore(draft);
  const onDone = ({ services: [first, second] }: Plan): void => {
    draft.set(original);
    navigate(first && !second ? serviceLink(first.id) : pageLink("services"));
  };
  const command = ["service", "deploy", `service.${formatOf(file)}`];
  return (
    <Planned
      label="Deploy"
      request={async (options) => send("POST /services", options, await jsonOfFile(file))}
      file={file}
      command={command}
      onDone={onDone}
    >
      <FileEditor
        what="A service, a pod or a group of services"
        original={original}
        draft={draft}
      />
    </Planned>
  );
}
