/** `why NAME`, and the subcommands that query `/why` and print what prevents an offer. */

import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { teamAmountsText } from "../../../worker/sdk/views/team.ts";
import { teamName } from "../../../worker/std/first-line.ts";
import { formatAmounts, formatCount } from "../../../worker/std/readable.ts";
import {
  type CommandContext,
  defineCommand,
  oneOperand,
  type Terminal,
} from "../toolkit/command.ts";
import { hasFleets } from "../toolkit/lookup/known-fleets.ts";
import { counted, paint, printable, span } from "../toolkit/terminal/print.ts";
import { agentText, clientText, percent, reasonLines } from "../toolkit/terminal/reasons.ts";
import { diagnose } from "./describe/diagnose.ts";
import { findAmong, findNamed, NAMES_HELP, namedOperands } from "./describe/find.ts";

const STANDINGS_SHOWN = 10;
/** Also mistyped ones, which the master explains. The ID of a job's task has several colons. */
const RESOURCES = /^$|^\s*\[|[;=,]|^[^:]*:[^:]*$/;

async function printWhy(question: rimrock.Why, context: CommandContext): Promise<number> {
  const answer = await context.operator.allocation.why(question);
  const { terminal, json } = context;
  const team = (question.framework ?? question.resources) ? undefined : question.role;
  terminal.out(
    json ? `${JSON.stringify(plain(answer), null, 2)}\n` : await whyText(answer, context, team),
  );
  return 0;
}

/** Includes empty lists. */
function plain(answer: rimrock.WhyAnswer): unknown {
  const groups = answer.groups?.map((group) => ({ agents: [], clients: [], ...group })) ?? [];
  return { standings: [], ...answer, groups };
}

/** With a `team`, its three numbers replace the shares by which frameworks are ordered. */
async function whyText(
  answer: rimrock.WhyAnswer,
  context: CommandContext,
  team: string | undefined,
): Promise<string> {
  const { terminal, operator } = context;
  const dim = (text: string): string => paint(terminal, "dim", text);
  const lines: string[] = [];
  if (answer.agent !== undefined) lines.push(...agentLines(answer.agent), "");
  const standings = answer.standings ?? [];
  const shown = standings.slice(0, STANDINGS_SHOWN);
  if (team !== undefined) lines.push(...(await teamLines(team, shown, context)));
  for (const standing of shown) {
    const share = team === undefined ? `${shareText(standing)}; ` : "";
    lines.push(`${clientText(standing.client)}: ${share}${offersText(standing, answer)}`);
    if (team === undefined) lines.push(...dueLines(standing));
    const { problem } = standing;
    if (problem === undefined) continue;
    lines.push(`  ${paint(terminal, "yellow", problem.reason)}  ${problem.text ?? ""}`);
    lines.push(dim(`  → ${problem.help ?? ""}`));
  }
  const more = answer.clients - Math.min(standings.length, STANDINGS_SHOWN);
  if (standings.length > 0 && more > 0) lines.push(`and ${formatCount(more, "more framework")}`);
  if (standings.length > 0) lines.push("");
  if (answer.agents > 0) lines.push(...groupLines(answer, terminal));
  else if (await hasFleets(operator)) lines.push("No machine is on. See: rimrock fleet list");
  else lines.push('The cluster has no agents. Start "rimrock-agent" on a machine to add one.');
  lines.push(...(answer.fleets ?? []).map(printable));
  return `${lines.join("\n")}\n`;
}

function groupLines(answer: rimrock.WhyAnswer, terminal: Terminal): string[] {
  const { groups = [], clients, clients_examined } = answer;
  if (clients === 0)
    return ["No framework (scheduler) is connected, so no resources are being offered."];
  const lines = reasonLines(groups, { terminal, namesClients: clients > 1 });
  const { groups_left_out: left = 0 } = answer;
  if (left > 0) lines.push(`and at least ${left} other reasons`);
  if (clients_examined < clients) {
    const rest = clients - clients_examined;
    lines.push(
      `${rest} of ${clients} frameworks were not checked. Narrow the query with --framework or --agent.`,
    );
  }
  return lines;
}

function agentLines({
  name,
  total,
  free,
  held,
  unavailable_in_seconds: away,
}: rimrock.WhyAgent): string[] {
  const lines = [`agent ${agentText(name)}: ${total}`, `  free: ${free}`];
  if (held !== undefined) lines.push(`  held for claims: ${held}`);
  if (away === undefined) return lines;
  const when = away > 0 ? `begins in ${span(away)}` : `began ${span(-away)} ago`;
  return [...lines, `  scheduled maintenance ${when}; the agent's resources are still offered`];
}

/** For the team, and for the subteams in which the frameworks run. */
async function teamLines(
  team: string,
  standings: readonly rimrock.WhyStanding[],
  { operator }: CommandContext,
): Promise<string[]> {
  const lines = (await operator.teams.list()).flatMap(({ name, uses, fairShare, waitsFor }) => {
    const standing = standings.find(({ client }) => client.role === name);
    if (name !== team && !standing) return [];
    const [used, share, wanted] = [uses, fairShare, waitsFor]
      .map(teamAmountsText)
      .map((it) => (it === "-" ? "nothing" : it));
    const past = standing?.role_past_share;
    const before = past === undefined ? "" : `; past use ${percent(past)}`;
    return `${teamName(name)} uses ${used}; fair share ${share}; waits for ${wanted}${before}`;
  });
  return lines.length > 0 ? [...lines, ""] : [];
}

function shareText(standing: rimrock.WhyStanding): string {
  const { client, share, role_share, role_weight, role_priority } = standing;
  const weight = role_weight === 1 ? "" : `, weight ${role_weight}`;
  const priority = role_priority === 0 ? "" : `, priority ${role_priority}`;
  const role = `role ${topOf(client.role)}: ${percent(role_share)}${weight}${priority}`;
  return `share of the cluster ${percent(share)} (${role})`;
}

function offersText(standing: rimrock.WhyStanding, answer: rimrock.WhyAnswer): string {
  const { outstanding_offers, last_offer_seconds: last } = standing;
  const offers = counted(outstanding_offers, "pending offer");
  const up = span(answer.master_up_seconds);
  const since =
    last === undefined
      ? `no offers since the master started ${up} ago`
      : `last offer ${span(last)} ago`;
  return `${offers}, ${since}`;
}

/** Nothing for a role that neither uses nor claims resources. */
function dueLines(standing: rimrock.WhyStanding): string[] {
  const { client, role_use = {}, role_due = {}, role_past_share: past } = standing;
  if (Object.keys(role_due).length === 0 && !past) return [];
  const before = past === undefined ? "" : `; past use ${percent(past)}`;
  const amounts = `uses ${formatAmounts(role_use)}; fair share ${formatAmounts(role_due)}`;
  return [`  role ${client.role} ${amounts}${before}`];
}

function topOf(role: string): string {
  return role.split("/")[0] ?? role;
}

const whyFramework = defineCommand({
  name: "why framework",
  summary: "Explain why a framework is or is not offered each agent's resources",
  description: `A framework is a scheduler. It can start tasks only on the resources that are offered to it.
This command shows why each agent's resources are or are not offered, and what to change.
Agents with the same reason share one line. It also shows the framework's share of the cluster,
the offers that it has not yet accepted or declined, and the time of its last offer.`,
  flags: {
    role: { kind: "text", placeholder: "ROLE", help: "check only this role of the framework" },
    agent: { kind: "text", placeholder: "AGENT", help: "check only this agent (hostname or ID)" },
    task: {
      kind: "text",
      placeholder: "RESOURCES",
      help: 'check whether a task of this size, such as "cpus:2;mem:512", would fit',
    },
  },
  operands: { kind: "words", placeholder: "FRAMEWORK" },
  examples: [
    "rimrock why framework marathon",
    'rimrock why framework marathon --task "cpus:4;mem:8192" --json',
  ],
  run: async ({ role, agent, task: resources }, context) => {
    const framework = oneOperand(context, "specify one framework by name or ID");
    return printWhy({ framework, role, agent, resources }, context);
  },
});

const whyRole = defineCommand({
  name: "why role",
  summary: "Explain why a role and its subroles are or are not offered resources",
  flags: {
    agent: { kind: "text", placeholder: "AGENT", help: "check only this agent (hostname or ID)" },
  },
  operands: { kind: "words", placeholder: "ROLE" },
  examples: ["rimrock why role batch", "rimrock why role batch --agent S1"],
  run: async ({ agent }, context) => {
    const role = oneOperand(context, "specify one role");
    return printWhy({ role, agent }, context);
  },
});

const whyTask = defineCommand({
  name: "why task",
  summary: "Explain a task's state, or where a task of a given size could run",
  description: `With a task's name or ID, explains the task's state.

With resources, such as "cpus:2;mem:512" (memory and disk in MB), shows which agents have room
for a task of that size, and why the others do not. Only this form takes the flags below.
Without --team, it counts only unreserved resources. Without --framework, it assumes a new
framework (scheduler) that supports every feature.`,
  flags: {
    role: {
      kind: "text",
      placeholder: "TEAM",
      help: "apply this team's quota, and count the resources reserved for it",
    },
    framework: {
      kind: "text",
      placeholder: "FRAMEWORK",
      help: "check for this existing framework",
    },
    agent: { kind: "text", placeholder: "AGENT", help: "check only this agent (hostname or ID)" },
  },
  operands: { kind: "words", placeholder: "TASK|RESOURCES" },
  examples: [
    "rimrock why task web",
    'rimrock why task "cpus:2;mem:512"',
    'rimrock why task "cpus:2;mem:512" --team batch',
  ],
  run: async ({ role, framework, agent }, context) => {
    const word = oneOperand(context, 'specify one task, or resources such as "cpus:2;mem:512"');
    if (RESOURCES.test(word) || (role ?? framework ?? agent) !== undefined)
      return printWhy({ resources: word, role, framework, agent }, context);
    return diagnose(context, await findAmong(context, { verb: "why", kinds: ["task"], word }));
  },
});

const whyAgent = defineCommand({
  name: "why agent",
  summary: "Explain why an agent's resources are or are not offered to each framework",
  flags: {
    role: { kind: "text", placeholder: "TEAM", help: "check only this team and its subteams" },
    framework: { kind: "text", placeholder: "FRAMEWORK", help: "check only this framework" },
  },
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock why agent S1", "rimrock why agent node-7.example --team batch"],
  run: async ({ role, framework }, context) => {
    const agent = oneOperand(context, "specify one agent by hostname or ID");
    return printWhy({ agent, role, framework }, context);
  },
});

const why = defineCommand({
  name: "why",
  summary: "Explain why a service, job, run or task is waiting or failing",
  description: `Prints the object's state, the reason for it, and the commands to try next. For an agent, a
framework or a role, it explains which resources are offered to which scheduler. The exit code
is 0 whether or not the object is healthy.

${NAMES_HELP}`,
  operands: namedOperands,
  examples: ["rimrock why web", "rimrock why job backup", "rimrock why service/shop/web --json"],
  run: async (_values, context) => diagnose(context, await findNamed(context, "why")),
});

export const whyCommands = [why, whyFramework, whyRole, whyTask, whyAgent];
