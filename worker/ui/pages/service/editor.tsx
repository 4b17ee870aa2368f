/** Edits a service file beside its plan. */

import type { Plan, Service } from "../../../protocol/services/answers.ts";
import { isComposeLabel } from "../../../protocol/services/volumes.ts";
import { send } from "../../client/api.ts";
import { pageLink, serviceLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { type Draft, FileEditor, openFile } from "../../parts/file-editor.tsx";
import { formatOf, jsonOfFile } from "../../text/definition/format.ts";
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
  openFile({
    kind: "service",
    name: service?.id,
    example: EXAMPLE,
    show: (draft) => (
      <div>
        {Object.keys(service?.labels ?? {}).some(isComposeLabel) && (
          <p class="warning">
            This service comes from a Compose file. The next <code>rimrock apply</code> of that file
            undoes changes that you make here.
          </p>
        )}
        <Editor {...draft} />
      </div>
    ),
  });
}

function Editor(props: Draft) {
  const { original, draft } = props;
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
      editor={(plan) => <FileEditor what="A service, a pod or a project" plan={plan} {...props} />}
    />
  );
}
