/** `rimrock team`: what each team uses and waits for, its fair share, and its settings. */

import { claimSize } from "../../../worker/protocol/records/claims.ts";
import { isDecimal } from "../../../worker/resources/amount.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import type { Team, TeamChanges, TeamPlan } from "../../../worker/sdk/teams.ts";
import {
  type TeamNumbers,
  teamAmountsText,
  teamNumberColumns,
  teamSettingRows,
} from "../../../worker/sdk/views/team.ts";
import { parseDurationMs } from "../../../worker/std/duration.ts";
import { firstLine, RESERVING_ROLE } from "../../../worker/std/first-line.ts";
import { formatAmounts } from "../../../worker/std/readable.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import {
  alignColumns,
  amountsText,
  firstRows,
  printable,
  printPage,
  warn,
} from "../toolkit/terminal/print.ts";
import { amountOf } from "./role.ts";
import { invite, lifetimeFlag, lifetimeSeconds } from "./token.ts";

const ONE_TEAM = 'specify one team; "rimrock team list" lists them';

const list = defineList({
  name: "team list",
  changedBy: ["audit", "framework", "task"],
  summary: "List what each team uses, its fair share, and what it waits for",
  description: `Work that names no team belongs to a default team. The numbers of a team include its subteams.

  USES        what its tasks are allocated and what is reserved for it, without spare CPUs
  FAIR SHARE  its part, by weight, of the machines that it may use, up to its limit; a team
              with no waiting work leaves what it does not use to the others
  WAITS FOR   what its waiting work needs; work counts once it has waited for a few seconds,
              up to about 1,000 instances of each size, and within the limit per person

-o wide adds the other settings.`,
  examples: ["rimrock team list", "rimrock team list -o wide"],
  run: async (_values, context) => {
    const teams = await context.operator.teams.list();
    warnIfOlder(context, teams);
    return printListing(context, {
      items: teams,
      columns: {
        TEAM: ({ name }) => name,
        WEIGHT: ({ settings }) => String(settings.weight),
        ...teamNumberColumns,
        ...(teams.some(({ name }) => name === RESERVING_ROLE) && {
          NOTE: ({ name }: Team) => (name === RESERVING_ROLE ? "default for services" : ""),
        }),
      },
      wide: {
        GUARANTEE: ({ settings }) => amountsText(settings.guarantee),
        LIMIT: ({ settings }) => amountsText(settings.limit),
        "LIMIT PER PERSON": ({ settings }) => amountsText(settings.personLimit),
        PRIORITY: ({ settings }) => String(settings.priority),
        PREEMPTIBLE: ({ settings }) => teamSettingRows.Preemptible(settings),
      },
      empty: "no team has work or settings; add one with: rimrock team set NAME --weight 1",
    });
  },
});

const show = defineCommand({
  name: "team show",
  summary: "Show a team's use, fair share, settings, people and waiting work",
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock team show physics", "rimrock team show physics --json"],
  run: async (_values, context) => {
    const team = await context.operator.teams.get(oneOperand(context, ONE_TEAM)).catch((error) => {
      // The usual advice for NOT_FOUND is to check the cluster's URL.
      if (SchedulerError.is(error, "NOT_FOUND") && !error.status) fail(error.message);
      throw error;
    });
    warnIfOlder(context, [team]);
    const facts = [
      ...Object.entries(teamNumberColumns).map(([label, text]) => [label, text(team)] as const),
      ...Object.entries(teamSettingRows).map(([it, text]) => [it, text(team.settings)] as const),
    ].map(([label, text]) => [label.toLowerCase(), text === "-" ? "nothing" : text]);
    const people = team.people.map(({ owner, user, resources, waiting }) => [
      [...new Set([owner, user])].filter(Boolean).join(" as ") || "anonymous",
      `uses ${formatAmounts(resources)}`,
      `${waiting} waiting`,
    ]);
    const waiting = team.waiting.map((it) => [it.name, claimSize(it), firstLine(it.reason)]);
    const tables = [
      { title: "people with runs", rows: firstRows(people) },
      { title: "next in the queue", rows: firstRows(waiting) },
    ];
    const next = [[shellLine(["team", "invite", team.name]), "give a colleague access"]] as const;
    const page = { title: `team ${team.name}`, facts: Object.fromEntries(facts), tables, next };
    return printPage({ ...page, json: team }, context);
  },
});

function warnIfOlder(context: CommandContext, teams: readonly TeamNumbers[]): void {
  if (teams.some(({ waitsFor }) => waitsFor === null))
    warn(
      context,
      "the control plane is too old to report what teams wait for, or to leave closed fleets out of fair shares; upgrade it",
    );
}

const amounts = { kind: "texts", placeholder: "KIND=AMOUNT" } as const;

const set = defineCommand({
  name: "team set",
  summary: "Set a team's weight, guarantee, limits, priority and preemption",
  description: `Shows a plan with the settings that change and the fair shares that move, and then applies it.
What you leave out stays as it is. "off" clears a setting, and KIND=off one amount. KIND is a
resource such as cpus, mem, disk or gpus. A team exists once it has work or a setting.

Waiting work may preempt the tasks of a preemptible team if it has a higher priority, is within
its team's guarantee, or reclaims its fair share (see "rimrock policy set --help").`,
  flags: {
    weight: {
      kind: "text",
      placeholder: "N",
      help: "2 gives twice the fair share of 1, the default",
    },
    guarantee: { ...amounts, help: "what is always kept available for the team" },
    lend: { kind: "switch", help: "let preemptible teams use the guarantee while it is unused" },
    "no-lend": { kind: "switch", help: "keep the unused guarantee free (the default)" },
    limit: { ...amounts, help: "the most that the team may use" },
    "person-limit": { ...amounts, help: "the most that each person's runs may use" },
    priority: { kind: "text", placeholder: "N", help: "a whole number; the default is 0" },
    preemptible: {
      kind: "text",
      placeholder: "NOTICE",
      help: "let other work preempt the team's tasks, which then have this long to exit",
    },
    force: {
      kind: "switch",
      help: "accept a guarantee that the cluster cannot meet, or a limit below the team's use",
    },
    plan: { kind: "switch", help: "only show the plan; change nothing" },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: [
    "rimrock team set physics --weight 2 --plan",
    "rimrock team set physics --guarantee cpus=8 --limit gpus=4 --person-limit gpus=2",
    "rimrock team set batch --priority=-1 --preemptible 30s --limit off",
  ],
  run: async (values, context) => {
    const { operator, terminal, json } = context;
    const name = oneOperand(context, "specify one team, and its settings as flags");
    if (values.lend && values["no-lend"]) failUsage("use either --lend or --no-lend, not both");
    const changes: TeamChanges = {
      weight: numberOf("--weight", values.weight),
      guarantee: amountsOf("--guarantee", values.guarantee),
      lends: values["no-lend"] ? false : values.lend || undefined,
      limit: amountsOf("--limit", values.limit),
      personLimit: amountsOf("--person-limit", values["person-limit"]),
      priority: numberOf("--priority", values.priority),
      noticeSeconds: noticeOf(values.preemptible),
    };
    if (Object.values(changes).every((it) => it === undefined))
      failUsage("specify a setting to change, such as --weight 2 or --limit cpus=8");
    const plan = await operator.teams.plan(name, changes);
    if (plan.changes.length === 0)
      return printDone(context, printable(`Team ${name} already has these settings.`), plan);
    for (const warning of plan.warnings) warn(context, warning);
    if (values.plan) return printDone(context, planText(plan), plan);
    if (!json) terminal.out(`${planText(plan)}\n`);
    if (!values.yes) await confirmOrFail(context, `Change team ${name}?`);
    const done = await operator.teams.set(name, changes, { force: values.force });
    return printDone(context, printable(`Changed team ${name}.`), done);
  },
});

function planText({ name, isNew, changes, fairShares }: TeamPlan): string {
  const table = (rows: readonly string[][]): string[] =>
    alignColumns(rows.map((row) => row.map(printable))).map((line) => `  ${line}`);
  const moves = (fairShares ?? []).map(({ team, before, after }) => [
    team,
    `${teamAmountsText(before)} → ${teamAmountsText(after)}`,
  ]);
  const unmoved = fairShares ? ["With the present work, no fair share changes."] : [];
  return [
    printable(`${isNew ? "Add" : "Change"} team ${name}:`),
    ...table(changes.map((it) => [it.setting.toLowerCase(), `${it.before} → ${it.after}`])),
    ...(moves.length > 0 ? ["Fair shares:", ...table(moves)] : unmoved),
  ].join("\n");
}

function numberOf(flag: string, text: string | undefined): number | null | undefined {
  if (text === undefined || text === "off") return text === "off" ? null : undefined;
  return isDecimal(text) ? Number(text) : failUsage(`${flag} must be a number, not "${text}"`);
}

function noticeOf(text: string | undefined): number | null | undefined {
  if (text === undefined || text === "off") return text === "off" ? null : undefined;
  const ms = parseDurationMs(text, { bareUnit: "secs" });
  if (!ms.ok) failUsage(`--preemptible must be a notice such as 30s, or off, not "${text}"`);
  return ms.value / 1_000;
}

function amountsOf(flag: string, texts: readonly string[]): TeamChanges["limit"] {
  if (texts.length === 0) return undefined;
  if (texts.join() === "off") return null;
  const entryOf = (text: string): [string, number | null] => {
    const isOff = text.endsWith("=off");
    const [kind, amount] = amountOf(flag, isOff ? text.replace(/off$/, "0") : text);
    return [kind, isOff ? null : amount];
  };
  return Object.fromEntries(texts.map(entryOf));
}

const inviteColleague = defineCommand({
  name: "team invite",
  summary: "Give a colleague access to a team",
  description: `Prints a token, and the command that logs your colleague in with it. They can deploy, run and see
only this team's work. To end their access, run "rimrock token revoke".`,
  flags: {
    user: {
      kind: "text",
      placeholder: "NAME",
      help: "who owns their work (default: the team, so that colleagues share their services)",
    },
    description: { kind: "text", placeholder: "TEXT", help: 'note for "rimrock token list"' },
    lifetime: { ...lifetimeFlag, fallback: "90d" },
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock team invite physics --user alice"],
  run: ({ user: principal, description, lifetime }, context) => {
    const [team, lifetime_seconds] = [oneOperand(context, ONE_TEAM), lifetimeSeconds(lifetime)];
    return invite(context, { team, principal, description, lifetime_seconds });
  },
});

export const teamCommands = [list, show, set, inviteColleague];
