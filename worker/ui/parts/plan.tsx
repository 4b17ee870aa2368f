/** What a change would do, and the boxes to tick before it is made. */
import "./plan.css";
import { type Child, useState } from "hono/jsx/dom";
import type { Read } from "../client/read.ts";
import { Problem } from "./loaded.tsx";

const STEPS_SHOWN = 50;

interface PlanProps<Step> {
  readonly read: Read<unknown>;
  readonly steps: readonly Step[];
  show(step: Step): Child;
  readonly children?: Child;
}

export function PlanView<Step>({ read: { data, error }, steps, show, children }: PlanProps<Step>) {
  return (
    <div class="plan" aria-live="polite">
      <h3>Plan</h3>
      <div>{error && <Problem error={error} />}</div>
      <div class={data || error ? "" : "loading"}>{steps.slice(0, STEPS_SHOWN).map(show)}</div>
      <p class="muted">
        {steps.length > STEPS_SHOWN && `And ${steps.length - STEPS_SHOWN} more.`}
        {data !== undefined && !error && steps.length === 0 && "No changes."}
      </p>
      <div>{children}</div>
    </div>
  );
}

export function useBoxes<Name extends string>(labels: Readonly<Record<Name, string>>) {
  const [ticked, setTicked] = useState<Partial<Record<Name, boolean>>>({});
  const isTicked = (name: Name): boolean => ticked[name] === true;
  const box = (name: Name) => (
    <label key={name}>
      <input
        type="checkbox"
        checked={isTicked(name)}
        onChange={() => setTicked({ ...ticked, [name]: !isTicked(name) })}
      />{" "}
      {labels[name]}
    </label>
  );
  return { isTicked, box };
}
