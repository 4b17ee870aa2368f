/** A change to services that can be confirmed only once its plan is shown. */
import "./service.css";
import { type Child, useState } from "hono/jsx/dom";
import type { Changed, Plan, PlannedService } from "../../../protocol/services/answers.ts";
import { useRead } from "../../client/read.ts";
import { changeServices } from "../../client/services.ts";
import { Confirm } from "../../parts/dialog.tsx";
import { Problem } from "../../parts/loaded.tsx";
import { differencesOf } from "../../text/services.ts";
import { Differences } from "./differences.tsx";

const SERVICES_SHOWN = 50;

interface PlannedProps {
  readonly label: string;
  /** Below `/services`. */
  readonly path: string;
  readonly parameters?: object;
  /** A service file, as JSON or YAML. */
  readonly file?: string;
  readonly command: readonly string[];
  onDone?(plan: Plan): void;
  readonly children?: Child;
}

export function Planned({
  label,
  path,
  parameters,
  file,
  command,
  onDone,
  children,
}: PlannedProps) {
  const [consent, setConsent] = useState({ force: false, anyway: false });
  const request = async (options: object): Promise<Changed> =>
    changeServices(
      path,
      { ...parameters, ...options },
      file === undefined ? {} : await parse(file),
    );
  const read = useRead(() => request({ plan: true }), {
    keys: [parameters, file],
    on: { types: ["service"] },
  });
  const { services = [], locked_by = [] } = (!read.error && read.data?.plan) || {};
  const changed = services.filter(({ action }) => action !== "none");
  const lost = changed.find(({ action, destroys_data }) => action === "delete" || destroys_data);
  const needs = {
    force: locked_by.length > 0,
    anyway: changed.some(({ misfit }) => misfit?.impossible),
  };
  const flags = (["force", "anyway"] as const).filter((flag) => needs[flag]);
  const act = async (): Promise<string> => {
    const { plan, deployment } = await request(needs);
    onDone?.(plan);
    return deployment ? "The deployment has begun" : "Nothing had to change";
  };
  return (
    <Confirm
      label={label}
      isDestructive={lost !== undefined}
      isReady={read.isCurrent && changed.length > 0 && flags.every((flag) => consent[flag])}
      typed={lost?.id}
      command={[...command, ...flags.map((flag) => `--${flag}`)]}
      act={act}
    >
      <div>{children}</div>
      <div class="service-plan" aria-live="polite">
        <h3>Plan</h3>
        <div>{read.error && <Problem error={read.error} />}</div>
        <div class={read.data || read.error ? "" : "loading"}>
          {changed.slice(0, SERVICES_SHOWN).map((service) => (
            <Step key={service.id} {...service} />
          ))}
        </div>
        <p class="muted">
          {changed.length > SERVICES_SHOWN && `And ${changed.length - SERVICES_SHOWN} more.`}
          {read.data && !read.error && changed.length === 0 && "Nothing would change."}
        </p>
        {flags.map((flag) => (
          <label key={flag}>
            <input
              type="checkbox"
              checked={consent[flag]}
              onChange={() => setConsent({ ...consent, [flag]: !consent[flag] })}
            />{" "}
            {CONSENTS[flag]}
          </label>
        ))}
      </div>
    </Confirm>
  );
}

const CONSENTS = {
  force: "Replace the deployment that is under way",
  anyway: "Save it anyway, and wait for agents that fit",
};

export function isJson(file: string): boolean {
  return /^\s*[{[]/.test(file);
}

async function parse(file: string): Promise<unknown> {
  return isJson(file) ? JSON.parse(file) : (await import("yaml")).parse(file);
}

function Step({ id, summary, fields, misfit, destroys_data }: PlannedService) {
  const differences = fields.flatMap(({ field, before, after, restarts }) =>
    differencesOf(before, after, field).map((difference) => ({ ...difference, restarts })),
  );
  return (
    <div>
      <p>
        <strong>{id}</strong> {summary}
      </p>
      <Differences of={differences} />
      {destroys_data && <p class="problem">The data on its persistent volumes is destroyed.</p>}
      {misfit && <p class={misfit.impossible ? "problem" : "warning"}>{misfit.why}</p>}
    </div>
  );
}
