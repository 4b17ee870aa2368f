/** The `why` commands: they query `/why` and print what prevents an offer. */
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import {
  type CommandContext,
  defineCommand,
  oneOperand,
  type Terminal,
} from "../toolkit/command.ts";
import { counted, paint, span } from "../toolkit/print.ts";
import { agentText, clientText, percent, reasonLines } from "../toolkit/reasons.ts";

const STANDINGS_SHOWN = 10;

async function printWhy(question: rimrock.Why, context: CommandContext): Promise<number> {
  const answer = await context.operator.allocation.why(question);
  const { terminal, json } = context;
  terminal.out(json ? `${JSON.stringify(plain(answer), null, 2)}\n` : whyText(answer, context));
  return 0;
}

/** Includes empty lists. */
function plain(answer: rimrock.WhyAnswer): unknown {
  const groups = answer.groups?.map((group) => ({ agents: [], clients: [], ...group })) ?? [];
  return { standings: [], ...answer, groups };
}

function whyText(answer: rimrock.WhyAnswer, { terminal }: CommandContext): string {
  const dim = (text: string): string => paint(terminal, "dim", text);
  const lines: string[] = [];
  if (answer.agent !== undefined) lines.push(...agentLines(answer.agent), "");
  const standings = answer.standings ?? [];
  for (const standing of standings.slice(0, STANDINGS_SHOWN)) {
    lines.push(standingLine(standing, answer));
    const { problem } = standing;
    if (problem === undefined) continue;
    lines.push(`  ${paint(terminal, "yellow", problem.reason)}  ${problem.text ?? ""}`);
    lines.push(dim(`  → ${problem.help ?? ""}`));
  }
  const more = answer.clients - Math.min(standings.length, STANDINGS_SHOWN);
  if (standings.length > 0 && more > 0) lines.push(`and ${more} more`);
  if (standings.length > 0) lines.push("");
  lines.push(...groupLines(answer, terminal));
  return `${lines.join("\n")}\n`;
}

function groupLines(answer: rimrock.WhyAnswer, terminal: Terminal): string[] {
  const { groups = [], agents, clients, clients_examined } = answer;
  if (agents === 0) return ["there are no agents: start one, or join one to the cluster"];
  if (clients === 0) return ["no framework is subscribed"];
  const lines = reasonLines(groups, { terminal, namesClients: clients > 1 });
  const { groups_left_out: left = 0 } = answer;
  if (left > 0) lines.push(`and at least ${left} other reasons`);
  if (clients_examined < clients) {
    const rest = clients - clients_examined;
    lines.push(`${rest} of ${clients} were not looked at: name a framework or an agent`);
  }
  return lines;
}

function agentLines({
  name,
  total,
  free,
  unavailable_in_seconds: away,
}: rimrock.WhyAgent): string[] {
  const lines = [`agent ${agentText(name)}: ${total}`, `  free: ${free}`];
  if (away === undefined) return lines;
  const when = away > 0 ? `begins in ${span(away)}` : `began ${span(-away)} ago`;
  return [...lines, `  maintenance of its machine ${when}; that stops no offers`];
}

function standingLine(standing: rimrock.WhyStanding, answer: rimrock.WhyAnswer): string {
  const { client, share, role_share, role_weight, role_priority, outstanding_offers } = standing;
  const { last_offer_seconds: last } = standing;
  const weight = role_weight === 1 ? "" : `, weight ${role_weight}`;
  const priority = role_priority === 0 ? "" : `, priority ${role_priority}`;
  const offers = counted(outstanding_offers, "offer");
  const up = span(answer.master_up_seconds);
  const since =
    last === undefined
      ? `none since the master started ${up} ago (before that is not known)`
      : `the last one ${span(last)} ago`;
  return (
    `${clientText(client)}: share ${percent(share)} (${topOf(client.role)}: ` +
    `${percent(role_share)}${weight}${priority}); ${offers} in hand, ${since}`
  );
}

function topOf(role: string): string {
  return role.split("/")[0] ?? role;
}

const whyFramework = defineCommand({
  name: "why framework",
  summary: "Explain which offers a framework gets, and why it gets no others",
  description: `Shows why each agent is or is not offered, and what would have to change. Also shows
the framework's share, its outstanding offers, and the time of its last offer.
Agents with the same reason are one line.`,
  flags: {
    role: { kind: "text", placeholder: "ROLE", help: "only this one of its roles" },
    agent: { kind: "text", placeholder: "AGENT", help: "only this agent: its id, S1, or its host" },
    task: {
      kind: "text",
      placeholder: "RESOURCES",
      help: "only offers that fit a task of this size",
    },
  },
  operands: { kind: "words", placeholder: "FRAMEWORK" },
  examples: [
    "rimrock why framework marathon",
    'rimrock why framework marathon --task "cpus:4;mem:8192" --json',
  ],
  run: async ({ role, agent, task: resources }, context) => {
    const framework = oneOperand(context, "name one framework: its id or its name");
    return printWhy({ framework, role, agent, resources }, context);
  },
});

const whyRole = defineCommand({
  name: "why role",
  summary: "Explain the offers to the frameworks of a role and its subroles",
  flags: {
    agent: { kind: "text", placeholder: "AGENT", help: "only this agent: its id, S1, or its host" },
  },
  operands: { kind: "words", placeholder: "ROLE" },
  examples: ["rimrock why role batch", "rimrock why role batch --agent S1"],
  run: async ({ agent }, context) => {
    const role = oneOperand(context, "name one role");
    return printWhy({ role, agent }, context);
  },
});

const whyTask = defineCommand({
  name: "why task",
  summary: "Explain where a task of this size could run, and why not elsewhere",
  description: `Amounts are written as an agent's resources are. Without --framework, assumes a new
framework with every capability. Without --role, considers only unreserved resources.`,
  flags: {
    role: {
      kind: "text",
      placeholder: "ROLE",
      help: "for this role: its quota, and what is reserved for it",
    },
    framework: { kind: "text", placeholder: "FRAMEWORK", help: "for this framework, as it stands" },
    agent: { kind: "text", placeholder: "AGENT", help: "only this agent: its id, S1, or its host" },
  },
  operands: { kind: "words", placeholder: "RESOURCES" },
  examples: ['rimrock why task "cpus:2;mem:512"', 'rimrock why task "cpus:2;mem:512" --role batch'],
  run: async ({ role, framework, agent }, context) => {
    const resources = oneOperand(context, 'name what the task needs, such as "cpus:2;mem:512"');
    return printWhy({ resources, role, framework, agent }, context);
  },
});

const whyAgent = defineCommand({
  name: "why agent",
  summary: "Explain which frameworks are offered an agent, and why others are not",
  flags: {
    role: { kind: "text", placeholder: "ROLE", help: "only for this role and those below it" },
    framework: { kind: "text", placeholder: "FRAMEWORK", help: "only for this framework" },
  },
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock why agent S1", "rimrock why agent node-7.example --role batch"],
  run: async ({ role, framework }, context) => {
    const agent = oneOperand(context, "name one agent: its id, S1, or its host");
    return printWhy({ agent, role, framework }, context);
  },
});

export const whyCommands = [whyFramework, whyRole, whyTask, whyAgent];
