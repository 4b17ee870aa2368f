/** Sets or removes one environment variable of a service. */

import { type Child, useRef, useState } from "hono/jsx/dom";
import type { Service } from "../../../protocol/services/answers.ts";
import { setVariables, variablesOf } from "../../../sdk/service-settings.ts";
import { get } from "../../client/api.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { applyNote } from "../../text/project.ts";
import { Planned } from "./planned.tsx";

export function openVariables(id: string): void {
  const show = (service: Service) => <Variable service={service} />;
  openDialog(`Change a variable of ${id}`, <WithService id={id} show={show} />);
}

/** The read does not follow events, so that the plan reports a change by someone else. */
export function WithService({ id, show }: { readonly id: string; show(service: Service): Child }) {
  // A page reads again after it has reconnected, which would hide such a change.
  const first = useRef<Service>(null);
  const read = useRead(async () => {
    first.current ??= await get("GET /services/service", { id });
    return first.current;
  });
  return <Loaded read={read} what="the service" show={show} />;
}

interface Draft {
  /** The variable that exists, or "" for a new one. */
  readonly chosen: string;
  readonly name: string;
  /** Undefined until the user has edited it. */
  readonly value?: string;
  readonly removes?: boolean;
}

function Variable({ service }: { readonly service: Service }) {
  const variables = new Map(Object.entries(variablesOf(service.definition)));
  const [first = ""] = variables.keys();
  const [{ chosen, name, value, removes }, setDraft] = useState<Draft>({
    chosen: first,
    name: first,
  });
  const edit = (part: Partial<Draft>): void => setDraft((old) => ({ ...old, ...part }));
  const current = variables.get(chosen);
  const next = removes ? null : (value ?? (chosen ? undefined : ""));
  const values = name === "" || next === undefined ? {} : { [name]: next };
  return (
    <Planned
      label={removes ? "Remove" : "Save"}
      request={async (options) =>
        // Even an unchanged definition has a plan, if the service has stopped after its crashes.
        Object.keys(values).length === 0
          ? { plan: { services: [], locked_by: [] } }
          : setVariables(operator, service, values, options)
      }
      file={JSON.stringify([values, service.version])}
      note={applyNote(service, "variable")}
    >
      <label>
        Variable
        <select
          onChange={(event) => setDraft({ chosen: fieldValue(event), name: fieldValue(event) })}
        >
          {[...variables.keys(), ""].map((it) => (
            <option key={`=${it}`} value={it} selected={it === chosen}>
              {it || "New variable"}
            </option>
          ))}
        </select>
      </label>
      <div key={`=${chosen}`}>
        <div>
          {chosen === "" && <Field label="Name" onText={(text) => edit({ name: text.trim() })} />}
        </div>
        <Field
          label="Value"
          isMultiline
          initial={typeof current === "string" ? current : ""}
          hint={
            typeof current === "object" ? "From a secret. Text that you enter replaces it." : ""
          }
          onText={(text) => edit({ value: text })}
        />
        <label hidden={chosen === ""}>
          <input type="checkbox" onChange={() => edit({ removes: !removes })} /> Remove this
          variable
        </label>
      </div>
    </Planned>
  );
}
