/** Faults as the source text that would inject them. */
import { isForTasks, type Rule } from "./rules.ts";

type Argument = string | number | object | undefined;

/** For example `cluster.lose("KILL", { skip: 1 })`. Leaves out empty options. */
export function callText(callee: string, ...args: readonly Argument[]): string {
  return `${callee}(${args.map(argumentText).filter(Boolean).join(", ")})`;
}

export function ruleText({ effect, name, options }: Rule): string {
  const duration = "ms" in effect ? durationText(effect.ms) : undefined;
  const target = isForTasks(effect.type) ? undefined : name;
  return callText(`cluster.${effect.type}`, target, duration, options);
}

/** Exact, so that parsing it gives `ms` again. */
export function durationText(ms: number): string {
  if (ms > 0 && ms % 60_000 === 0) return `${ms / 60_000}min`;
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

function argumentText(value: Argument): string {
  if (value === undefined) return "";
  if (typeof value !== "object")
    return typeof value === "string" ? JSON.stringify(value) : `${value}`;
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  const text = fields.map(([key, field]) => `${key}: ${argumentText(field)}`).join(", ");
  return text && `{ ${text} }`;
}
