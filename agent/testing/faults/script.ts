/** Faults as the source text that would inject them. */
import { isForTasks, type Rule } from "./rules.ts";

type Argument = string | number | object | undefined;

/** For example `cluster.lose("KILL", { skip: 1 })`. Leaves out empty options. */
export function callText(callee: string, ...args: readonly Argument[]): string {
  const texts = args.filter((it) => it !== undefined).map(literal);
  return `${callee}(${texts.filter((text) => text !== "{}").join(", ")})`;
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

function literal(value: unknown): string {
  if (typeof value === "string" || value instanceof Date) return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return String(value);
  if (Array.isArray(value)) return `[${value.map(literal).join(", ")}]`;
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined)
    .map(([key, field]) => `${/^[a-z]\w*$/i.test(key) ? key : literal(key)}: ${literal(field)}`);
  return fields.length === 0 ? "{}" : `{ ${fields.join(", ")} }`;
}
