import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { parseAmount } from "../../../worker/resources/amount.ts";
import {
  type TeamNumbers,
  teamAmounts,
  teamNumberColumns,
  teamNumbers,
} from "../../../worker/sdk/views/team.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import {
  defineCommand,
  type Flags,
  type FlagValues,
  failUsage,
  orFail,
  type Terminal,
} from "../toolkit/command.ts";
import { parseEach } from "../toolkit/command-line/parse.ts";
import { alignColumns, counted, paint, printable, tableLines } from "../toolkit/terminal/print.ts";
import { agentText, reasonLines } from "../toolkit/terminal/reasons.ts";
import { taskRows } from "./claim.ts";

const trialFlags = {
  quota: {
    kind: "texts",
    placeholder: "TEAM=RESOURCES",
    help: 'set a role\'s guarantee and limit, like "batch=cpus:10;mem:4096"',
  },
  guarantee: { kind: "texts", placeholder: "TEAM=RESOURCES", help: "set only a team's guarantee" },
  limit: { kind: "texts", placeholder: "TEAM=RESOURCES", help: "set only a team's limit" },
  weight: { kind: "texts", placeholder: "TEAM=WEIGHT", help: "set a team's weight" },
  priority: { kind: "texts", placeholder: "TEAM=PRIORITY", help: "set a team's priority" },
  agents: { kind: "texts", placeholder: "N@AGENT", help: "add N copies of an existing agent" },
  gone: { kind: "texts", placeholder: "AGENT", help: "remove this agent permanently" },
  drained: { kind: "texts", placeholder: "AGENT", help: "drain this agent" },
  tasks: {
    kind: "texts",
    placeholder: "NxRESOURCES@TEAM",
    help: 'launch N tasks, like "20xcpus:1;mem:128@batch"',
  },
  claim: {
    kind: "texts",
    placeholder: "NxRESOURCES@TEAM",
    help: 'queue N tasks that must start together, like "4xcpus:8;mem:16384@prod"',
  },
  "per-agent": {
    kind: "text",
    placeholder: "N",
    help: "put at most N tasks of each --claim on one agent",
  },
  framework: {
    kind: "text",
    placeholder: "FRAMEWORK",
    help: "framework that launches the --tasks (name or ID)",
  },
} as const satisfies Flags;

export const whatIf = defineCommand({
  name: "what-if",
  summary: "Simulate how a change of quotas, agents or tasks affects scheduling",
  description: `Applies all the given changes to a copy of the current cluster state, and shows which tasks
would run and how resources would be divided among teams. The real cluster is not changed.

--tasks are launched by a simulated framework, unless --framework names a connected one. A
simulated quota replaces the team's current quota. Agents are considered in random order, so
with several agents the result is one of several possible outcomes.

--tasks shows what fits now. --claim shows when work that has to wait would start, and which
tasks it would wait for or preempt.`,
  flags: trialFlags,
  examples: [
    'rimrock what-if --quota "batch=cpus:10;mem:4096" --weight web=2',
    'rimrock what-if --agents 5@S1 --tasks "20xcpus:1;mem:128@batch" --json',
    'rimrock what-if --claim "4xcpus:8;mem:16384@prod"',
  ],
  run: async (values, context) => {
    const { terminal, json } = context;
    const answer = await context.operator.allocation.whatIf(orFail(trialOf(values), failUsage));
    const lists = { roles: [], frameworks: [], tasks: [], ...answer };
    terminal.out(json ? `${JSON.stringify(lists, null, 2)}\n` : outcomeText(answer, terminal));
    return 0;
  },
});

type TrialFlags = FlagValues<typeof trialFlags>;

/** The error names the invalid flag and shows its form. */
export function trialOf(flags: TrialFlags): Result<rimrock.WhatIf, string> {
  const quotas = quotasOf(flags);
  if (!quotas.ok) return quotas;
  const weights = numbersOf("weight", flags.weight);
  if (!weights.ok) return weights;
  const priorities = numbersOf("priority", flags.priority);
  if (!priorities.ok) return priorities;
  const agents = parseEach(flags.agents, agentsOf);
  if (!agents.ok) return agents;
  const tasks = parseEach(flags.tasks, (text) => tasksOf("tasks", text, flags.framework));
  if (!tasks.ok) return tasks;
  if (flags.framework !== undefined && tasks.value.length === 0) {
    return err("--framework requires --tasks");
  }
  const claims = claimsOf(flags);
  if (!claims.ok) return claims;
  const trial: rimrock.WhatIf = {
    quotas: quotas.value,
    weights: weights.value.map(([role, weight]) => ({ role, weight })),
    priorities: priorities.value.map(([role, priority]) => ({ role, priority })),
    agents: agents.value,
    tasks: tasks.value,
    ...(claims.value.length > 0 && { claims: claims.value }),
    gone: flags.gone,
    drained: flags.drained,
  };
  const isEmpty = Object.values(trial).every((list) => list.length === 0);
  return isEmpty
    ? err("specify a change to simulate, such as --quota, --agents or --tasks")
    : ok(trial);
}

type Amounts = Record<string, number>;

/** Merges the flags that name the same role. */
function quotasOf(flags: TrialFlags): Result<rimrock.WhatIfQuota[], string> {
  const roles = new Map<string, { guarantees?: Amounts; limits?: Amounts }>();
  for (const flag of ["quota", "guarantee", "limit"] as const) {
    for (const text of flags[flag]) {
      const [role, resources] = parted(text, "=");
      const amounts = amountsOf(resources);
      if (role === "" || amounts === undefined) {
        return err(`--${flag} must be TEAM=RESOURCES, such as batch=cpus:10, not "${text}"`);
      }
      if (!amounts.ok) return err(`--${flag} ${text}: ${amounts.error}`);
      const quota = roles.get(role) ?? {};
      if (flag !== "limit") quota.guarantees = amounts.value;
      if (flag !== "guarantee") quota.limits = amounts.value;
      roles.set(role, quota);
    }
  }
  return ok([...roles].map(([role, quota]) => ({ role, ...quota })));
}

/** Parses "cpus:10;mem:4GB"; undefined if malformed. */
function amountsOf(text: string): Result<Amounts, string> | undefined {
  const amounts: Amounts = {};
  for (const part of text.split(";")) {
    const [kind, amount] = parted(part, ":");
    if (kind === "" || amount === "") return undefined;
    const value = parseAmount(kind, amount);
    if (!value.ok) return value;
    amounts[kind] = value.value;
  }
  return ok(amounts);
}

function numbersOf(
  flag: string,
  texts: readonly string[],
): Result<readonly (readonly [string, number])[], string> {
  return parseEach(texts, (text) => {
    const [role, number] = parted(text, "=");
    if (role !== "" && isNumber(number)) return ok([role, Number(number)] as const);
    return err(`--${flag} must be TEAM=NUMBER, not "${text}"`);
  });
}

/** Parses "5@S1"; a bare "S1" means one agent. */
function agentsOf(text: string): Result<rimrock.WhatIfAgents, string> {
  const [, count = "1", like = ""] = /^(?:(\d+)@)?(.+)$/.exec(text) ?? [];
  const number = Number(count);
  if (like !== "" && number >= 1 && Number.isSafeInteger(number))
    return ok({ like, count: number });
  return err(`--agents must be N@AGENT, such as 5@S1, not "${text}"`);
}

/** "20xcpus:1;mem:128@batch"; one task without "20x", and in the framework's role without "@". */
function tasksOf(
  flag: string,
  text: string,
  framework: string | undefined,
): Result<rimrock.WhatIfTasks, string> {
  const [, count = "1", rest = ""] = /^(?:(\d+)x)?(.+)$/.exec(text) ?? [];
  const at = rest.lastIndexOf("@");
  const resources = at < 0 ? rest : rest.slice(0, at);
  const role = at < 0 ? undefined : rest.slice(at + 1);
  const number = Number(count);
  const isCount = number >= 1 && Number.isSafeInteger(number);
  if (isCount && resources.includes(":") && role !== "") {
    return ok({ resources, count: number, role, framework });
  }
  return err(`--${flag} must be NxRESOURCES@TEAM, such as 20xcpus:1;mem:128@batch, not "${text}"`);
}

function claimsOf(flags: TrialFlags): Result<readonly rimrock.WhatIfClaim[], string> {
  const most = flags["per-agent"];
  if (most !== undefined && flags.claim.length === 0) return err("--per-agent requires --claim");
  if (most !== undefined && !/^[1-9]\d{0,8}$/.test(most))
    return err(`--per-agent must be a whole number from 1, not "${most}"`);
  return parseEach(flags.claim, (text) => {
    const parsed = tasksOf("claim", text, undefined);
    if (!parsed.ok) return parsed;
    const { resources, count, role } = parsed.value;
    return ok({ resources, count, role, per_agent: most === undefined ? most : Number(most) });
  });
}

/** Splits at the first separator. Without one, the first part is empty. */
function parted(text: string, separator: string): readonly [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? ["", text] : [text.slice(0, at).trim(), text.slice(at + 1).trim()];
}

function isNumber(text: string): boolean {
  return text !== "" && Number.isFinite(Number(text));
}

function outcomeText(answer: rimrock.WhatIfAnswer, terminal: Terminal): string {
  const { roles = [], frameworks = [], tasks = [], claims = [] } = answer;
  const lines = [
    ...tasks.flatMap((one) => tasksLines(one, terminal)),
    ...claims.flatMap((one) => claimLines(one, terminal)),
    summary(answer),
  ];
  if (roles.length > 0) {
    const heads = ["TEAM", ...Object.keys(teamNumberColumns), "OFFERED", "UNMET GUARANTEE"];
    lines.push("", ...tableLines(terminal, heads, roles.map(teamCells)));
  }
  if (frameworks.length > 0) {
    const rows = frameworks.map((row) => [
      ...[nameOf(row), row.client.role],
      ...[cell(row, "used"), cell(row, "offered")],
    ]);
    lines.push("", ...tableLines(terminal, ["FRAMEWORK", "TEAM", "ALLOCATED", "OFFERED"], rows));
  }
  if (roles.length === 0 && frameworks.length === 0) lines.push("nothing else would change");
  if (answer.is_one_of_many) lines.push("", paint(terminal, "dim", ONE_OF_MANY));
  return `${lines.join("\n")}\n`;
}

const ONE_OF_MANY = "this is one possible outcome: the scheduler considers agents in random order";

function summary(answer: rimrock.WhatIfAnswer): string {
  const { offers_made: made, offers_rescinded: rescinded, tasks_lost: lost } = answer;
  const ended =
    lost === 0 ? "" : `; ${counted(lost, "task")} on removed or drained agents would stop`;
  const more = answer.is_complete ? "" : " (incomplete: the simulation reached its size limit)";
  return `${counted(made, "resource offer")} would be sent to frameworks, ${rescinded} withdrawn${more}${ended}`;
}

function tasksLines(tasks: rimrock.WhatIfPlaced, terminal: Terminal): string[] {
  const { placed, count, resources, role, agents = [], groups = [], if_declined: more } = tasks;
  const where = agents.map(({ agent, count: number }) => `${number} on ${agentText(agent)}`);
  const head = `${placed} of ${counted(count, "task")} (${resources} each) would run in team ${role}`;
  const lines = [paint(terminal, placed === count ? "green" : "yellow", head)];
  if (where.length > 0) lines.push(`  ${where.join(", ")}`);
  if (more > 0)
    lines.push(
      `  ${more} more would run if other schedulers leave the free resources that they are now offered unused`,
    );
  return [...lines, ...reasonLines(groups, { terminal, namesClients: false }), ""];
}

const OUTCOMES: Readonly<Record<string, string>> = {
  OFFERED: "would start now",
  IMPOSSIBLE: "could never start",
};

function claimLines(claim: rimrock.WhatIfClaimed, terminal: Terminal): string[] {
  const { count, resources, role, status, place, agents = [], agent_count } = claim;
  const outcome = OUTCOMES[status] ?? `would be number ${place} in the queue`;
  const head = `${counted(count, "task")} (${resources} each) in team ${role} ${outcome}`;
  if (status === "OFFERED") return [paint(terminal, "green", head), ""];
  const more = agent_count > agents.length ? ` and ${agent_count - agents.length} more` : "";
  const table = (title: string, rows: string[][]): string[] =>
    rows.length === 0 ? [] : [title, ...alignColumns(rows).map((line) => `  ${line}`)];
  const details = [
    claim.reason,
    ...(agents.length > 0 ? [`would run on ${agents.map(agentText).join(", ")}${more}`] : []),
    ...table("would wait for", taskRows(claim.blockers ?? [], claim.blocker_count)),
    ...table("would preempt", taskRows(claim.victims ?? [], claim.victim_count)),
  ];
  return [paint(terminal, "yellow", head), ...details.map((line) => `  ${printable(line)}`), ""];
}

interface Row {
  readonly before: rimrock.WhatIfHoldings;
  readonly after: rimrock.WhatIfHoldings;
}

function teamCells(row: rimrock.WhatIfRole): string[] {
  // An older master reports only what is allocated.
  const numbersIn = ({ team, used }: rimrock.WhatIfHoldings): TeamNumbers =>
    team ? teamNumbers(team) : { uses: teamAmounts(used), fairShare: null, waitsFor: null };
  const numbers = Object.values(teamNumberColumns).map((text) =>
    changed(text(numbersIn(row.before)), text(numbersIn(row.after))),
  );
  return [row.role, ...numbers, cell(row, "offered"), cell(row, "unmet")];
}

function cell({ before, after }: Row, part: "used" | "offered" | "unmet"): string {
  return changed(amountsText(before[part]), amountsText(after[part]));
}

function changed(before: string, after: string): string {
  return before === after ? before : `${before} → ${after}`;
}

function nameOf({ client, is_new }: rimrock.WhatIfFramework): string {
  return is_new ? `${client.framework_name} (new)` : client.framework_name;
}

function amountsText(amounts: Readonly<Record<string, number>> = {}): string {
  const parts = Object.entries(amounts).map(([kind, amount]) => `${kind}:${amount}`);
  return parts.length === 0 ? "-" : parts.join(";");
}
