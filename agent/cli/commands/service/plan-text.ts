/** Prints what a change does to each service. */

import type { Plan, PlannedService } from "../../../../worker/protocol/services/answers.ts";
import { publishedText } from "../../../../worker/protocol/services/endpoints.ts";
import { isComposeLabel } from "../../../../worker/protocol/services/volumes.ts";
import type { Terminal } from "../../toolkit/command.ts";
import { fieldLines, MARKS } from "../../toolkit/definitions/change-text.ts";
import { counted, paint, printable } from "../../toolkit/terminal/print.ts";

const UNCHANGED_SHOWN = 10;

export function printPlan(terminal: Terminal, { services, replaces = [], unchecked }: Plan): void {
  const changed = services.filter(({ action }) => action !== "none");
  const unchanged = services.length - changed.length;
  const shown = unchanged > UNCHANGED_SHOWN ? changed : services;
  const lines = shown.flatMap((service) => serviceLines(terminal, service));
  if (shown === changed) lines.push(`= No changes to ${counted(unchanged, "service")}`);
  for (const id of replaces)
    lines.push(`This change replaces deployment ${id}, which is in progress and failing.`);
  if (unchecked !== undefined) lines.push(printable(unchecked));
  terminal.out(`${lines.join("\n") || "No service changes."}\n`);
}

function serviceLines(terminal: Terminal, service: PlannedService): readonly string[] {
  const { id, action, summary, fields, misfit, warnings = [], urls = [] } = service;
  const lines = fields
    .filter(({ field }) => !isComposeLabel(field.replace(/^labels\./, "")))
    .flatMap((field) => fieldLines(terminal, field));
  if (misfit !== undefined) {
    const verdict = misfit.impossible
      ? paint(terminal, "red", "cannot run:")
      : paint(terminal, "yellow", misfit.preempts ? "may preempt:" : "may keep waiting:");
    lines.push(`${verdict} ${printable(misfit.why)}`);
  }
  for (const warning of warnings)
    lines.push(`${paint(terminal, "yellow", "warning:")} ${printable(warning)}`);
  for (const url of urls) lines.push(`URL: ${printable(url)}`);
  if (service.publish?.length) lines.push(`Published ports: ${publishedText(service.publish)}`);
  // The summaries of older masters do not name the service.
  const title = summary.includes(id) ? summary : `${id}  ${summary}`;
  const head = `${paint(terminal, ...MARKS[action])} ${title}`;
  return [head, ...lines.map((line) => `    ${line}`)];
}
