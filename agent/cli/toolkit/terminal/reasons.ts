/** Formats the reasons why resources are or are not offered, with counts and advice. */

import { agentLabel } from "../../../../worker/protocol/ids.ts";
import type * as rimrock from "../../../../worker/protocol/rimrock/operator.ts";
import { percentOf } from "../../../../worker/std/readable.ts";
import type { Terminal } from "../command.ts";
import { alignColumns, counted, paint } from "./print.ts";

/** `namesClients`: name each reason's client, because they differ. */
export function reasonLines(
  groups: readonly rimrock.WhyGroup[],
  {
    terminal,
    namesClients,
  }: { readonly terminal: Pick<Terminal, "colour">; readonly namesClients: boolean },
): string[] {
  const heads = groups.map((group) => [
    countText(group),
    paint(terminal, colourOf(group), group.reason),
    group.text ?? "",
  ]);
  const aligned = alignColumns(heads);
  const width = Math.max(0, ...heads.map(([count = ""]) => count.length)) + 2;
  const margin = " ".repeat(width);
  return groups.flatMap((group, at) => {
    const lines = [aligned[at] ?? ""];
    if ((group.agents?.length ?? 0) > 0) lines.push(`${margin}${agentsText(group)}`);
    if (namesClients) lines.push(`${margin}${clientsText(group)}`);
    if (group.help !== undefined) lines.push(paint(terminal, "dim", `${margin}→ ${group.help}`));
    return lines;
  });
}

export function agentText(agent: rimrock.AgentName): string {
  return agentLabel(agent);
}

export function clientText({ framework_id, framework_name, role }: rimrock.ClientName): string {
  return framework_id === ""
    ? `any framework in role ${role}`
    : `${framework_name} (${framework_id}) in role ${role}`;
}

/** A share, or another fraction. */
export function percent(share: number): string {
  return `${percentOf(share)} %`;
}

function countText({ agent_count, client_count }: rimrock.WhyGroup): string {
  return agent_count === 0 ? counted(client_count, "framework") : counted(agent_count, "agent");
}

function agentsText({ agents = [], agent_count }: rimrock.WhyGroup): string {
  return listed(agents.map(agentText), agent_count);
}

function clientsText({ clients = [], client_count }: rimrock.WhyGroup): string {
  return `for ${listed(clients.map(clientText), client_count)}`;
}

function listed(names: readonly string[], count: number): string {
  const more = count - names.length;
  return more > 0 ? `${names.join(", ")} and ${more} more` : names.join(", ");
}

function colourOf({ reason }: rimrock.WhyGroup): "green" | "yellow" {
  return reason === "OFFERED" || reason === "AVAILABLE" ? "green" : "yellow";
}
