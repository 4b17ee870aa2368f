/** Prints what a change does to each service. */

import type {
  FieldChange,
  Plan,
  PlannedService,
  ServiceAction,
} from "../../../worker/protocol/services/answers.ts";
import type { Terminal } from "../command.ts";
import { type Colour, counted, paint, printable } from "../print.ts";

const MARKS: { readonly [A in ServiceAction]: readonly [Colour, string] } = {
  create: ["green", "+"],
  restart: ["yellow", "!"],
  scale: ["cyan", "~"],
  update: ["cyan", "~"],
  delete: ["red", "-"],
  none: ["dim", "="],
};
const UNCHANGED_SHOWN = 10;
const VALUE_COLUMNS = 60;

export function printPlan(terminal: Terminal, { services, unchecked }: Plan): void {
  const changed = services.filter(({ action }) => action !== "none");
  const unchanged = services.length - changed.length;
  const shown = unchanged > UNCHANGED_SHOWN ? changed : services;
  const lines = shown.flatMap((service) => serviceLines(terminal, service));
  if (shown === changed) lines.push(`= ${counted(unchanged, "service")} stay as they are.`);
  if (unchecked !== undefined) lines.push(printable(unchecked));
  terminal.out(`${lines.join("\n") || "No service changes."}\n`);
}

function serviceLines(terminal: Terminal, service: PlannedService): readonly string[] {
  const { id, action, summary, fields, misfit } = service;
  const lines = fields.map((field) => printable(fieldText(field)));
  if (misfit !== undefined) {
    const verdict = misfit.impossible
      ? paint(terminal, "red", "cannot fit:")
      : paint(terminal, "yellow", "may have to wait:");
    lines.push(`${verdict} ${printable(misfit.why)}`);
  }
  const head = `${paint(terminal, ...MARKS[action])} ${id}  ${summary}`;
  return [head, ...lines.map((line) => `    ${line}`)];
}

/** Long values are shown around their first difference. */
function fieldText({ field, before, after, restarts }: FieldChange): string {
  const [old = "", fresh = ""] = [before, after].map((value) => JSON.stringify(value) ?? "(none)");
  let same = 0;
  while (same < old.length && old[same] === fresh[same]) same++;
  const from = same < VALUE_COLUMNS - 10 ? 0 : same - 20;
  const excerpt = (text: string): string => {
    const end = from + VALUE_COLUMNS;
    return `${from > 0 ? "…" : ""}${text.slice(from, end)}${end < text.length ? "…" : ""}`;
  };
  return `${field}: ${excerpt(old)} → ${excerpt(fresh)}${restarts ? "  (restarts)" : ""}`;
}
