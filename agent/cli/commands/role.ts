/** What operators set for roles: quota, weight, priority and preemption. */

import { isBuiltIn } from "../../../worker/protocol/access/built-in-principal.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import type * as master from "../../../worker/protocol/v1/master.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { parseAmount } from "../../../worker/resources/amount.ts";
import { teamOf } from "../../../worker/sdk/teams.ts";
import { teamNumberColumns } from "../../../worker/sdk/views/team.ts";
import { parseDurationMs } from "../../../worker/std/duration.ts";
import { formatSpan, percentOf } from "../../../worker/std/readable.ts";
import { changeEach, printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  failUsage,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import {
  type Amounts,
  amountsText,
  cpusText,
  plainResources,
  printable,
  scalarIn,
  warn,
} from "../toolkit/terminal/print.ts";
import { policyCommands } from "./policy.ts";
import { rolePeople } from "./role-people.ts";

const roleList = defineList({
  name: "role list",
  changedBy: ["audit", "framework", "task"],
  summary: "List roles with their weights, priorities, quotas and resources",
  description: `A role is what Mesos calls a team. "rimrock team list --help" explains USES, FAIR SHARE and
WAITS FOR. PAST USE is the role's average part of the cluster, if the policy has a half-life.
PREEMPTIBLE is the notice that its tasks get before they are preempted.

-o wide adds the CPUs and memory that are allocated or offered to it, and WEIGHTED SHARE: its
largest fraction of any one resource, divided by its weight. Under the drf (dominant resource
fairness) policy, the role with the smallest gets free resources first. --json also breaks the
resources down by framework.`,
  examples: ["rimrock role list", "rimrock role list --json"],
  run: async (_values, context) => {
    const { get_roles } = await context.operator.ask({ type: "GET_ROLES" });
    const items = (get_roles?.roles ?? []).map(plainRole);
    return printListing(context, {
      items,
      columns: {
        ROLE: ({ name }) => name,
        WEIGHT: ({ weight }) => String(weight),
        PRIORITY: ({ priority }) => String(priority ?? 0),
        FRAMEWORKS: ({ frameworks }) => String(frameworks.length),
        ...teamNumberColumns,
        "FAIR SHARE": fairShareText,
        ...(items.some(({ past_share }) => past_share !== undefined) && { "PAST USE": pastText }),
        GUARANTEED: guaranteesText,
        LIMIT: ({ limits, person_limit: each }) =>
          `${amountsText(limits)}${each ? ` (each person: ${amountsText(each)})` : ""}`,
        PREEMPTIBLE: ({ notice_seconds: notice }) =>
          notice === undefined ? "-" : formatSpan(notice * 1_000),
      },
      wide: {
        "WEIGHTED SHARE": ({ share }) => (share === undefined ? "-" : percentText(share)),
        CPUS: ({ resources }) => cpusText(resources),
        "MEM MB": ({ resources }) => String(scalarIn(resources, "mem")),
      },
      empty: "no roles are in use; a role appears when a framework registers with it",
    });
  },
});

type Roles = NonNullable<master.ResponseGetRoles["roles"]>;

/** Resources include allocated and offered ones. A Mesos master omits Rimrock's fields. */
function plainRole(role: Roles[number]) {
  const { name, weight, frameworks, resources, rimrock } = role;
  const { uses, fairShare, waitsFor } = teamOf(role);
  const { frameworks: parts, share, dominant, priority } = rimrock ?? {};
  return {
    name,
    weight,
    frameworks: (frameworks ?? []).map(({ value }) => value),
    resources: plainResources(resources),
    ...{ uses, fairShare, waitsFor },
    ...(rimrock !== undefined && {
      priority,
      share,
      dominant: dominant ?? null,
      guarantees: rimrock.guarantees ?? {},
      limits: rimrock.limits ?? {},
      lends: rimrock.lends,
      notice_seconds: rimrock.notice_seconds,
      person_limit: rimrock.person_limit,
      due: rimrock.due,
      reclaims_seconds: rimrock.reclaims_seconds,
      past_share: rimrock.past_share,
      past_gpu_share: rimrock.past_gpu_share,
      effective_weight: rimrock.effective_weight,
      consumed: rimrock.consumed ?? {},
      allocated: rimrock.allocated ?? {},
      offered: rimrock.offered ?? {},
      reserved: rimrock.reserved ?? {},
      framework_shares: (parts ?? []).map((part) => ({
        framework_id: part.framework_id,
        share: part.share,
        dominant: part.dominant ?? null,
        allocated: part.allocated ?? {},
        offered: part.offered ?? {},
        offers: part.offers,
      })),
    }),
  };
}

type PlainRole = ReturnType<typeof plainRole>;

function guaranteesText(role: { guarantees?: Amounts; lends?: boolean }): string {
  return `${amountsText(role.guarantees)}${role.lends ? " (lent when unused)" : ""}`;
}

/** "6 cpus, 2 gpus (reclaims in 45 s)" */
function fairShareText(role: PlainRole): string {
  const [share, seconds] = [teamNumberColumns["FAIR SHARE"](role), role.reclaims_seconds];
  if (seconds === undefined) return share;
  return `${share} (${seconds > 0 ? `reclaims in ${formatSpan(seconds * 1_000)}` : "reclaiming"})`;
}

/** "40% (gpus 12.5%)" */
function pastText({ past_share = 0, past_gpu_share: gpus }: PlainRole): string {
  return `${percentText(past_share)}${gpus ? ` (gpus ${percentText(gpus)})` : ""}`;
}

function percentText(share: number): string {
  return `${percentOf(share)}%`;
}

const rolePriority = defineCommand({
  name: "role priority",
  summary: 'Set role priorities, which the "priority" policy uses',
  description: `Under the "priority" allocation policy, a role is offered only the resources that its
higher-priority sibling roles decline. The default priority is 0. Under other policies,
priorities do not affect offers; see "rimrock policy show". Under every policy, a role's waiting
work may preempt the tasks of a preemptible role with a lower priority.`,
  operands: { kind: "words", placeholder: "ROLE=PRIORITY..." },
  examples: ["rimrock role priority prod=10", "rimrock role priority prod=10 batch=-5"],
  run: async (_values, context) => {
    const { terminal, operator, json } = context;
    const pairs = roleNumbers(context, "priority");
    const priorities = pairs.map(([role, priority]) => ({ role, priority }));
    await operator.allocation.setPriorities(priorities);
    const lines = pairs.map(([role, priority]) => `role ${role} now has priority ${priority}`);
    printDone(context, lines.join("\n"), priorities);
    if (json) return 0;
    const { policy } = await operator.allocation.policy();
    if (policy === "priority") return 0;
    terminal.err(
      `under the policy ${policy}, priorities affect the queue and preemption, but not offers; to change that, run: rimrock policy set priority\n`,
    );
    return 0;
  },
});

const rolePreemptible = defineCommand({
  name: "role preemptible",
  summary: "Let more important work preempt the tasks of roles",
  description: `Tasks of a preemptible role and its subroles are stopped when waiting work needs their resources,
if that work is within its own role's quota guarantee, has a higher priority, or reclaims its
role's fair share (see "rimrock policy set --help"). A guarantee protects a role from other
top-level roles. NOTICE is how long a task has to exit before it is killed, from 0s to 24h; "off"
removes the setting. Services, jobs and runs start their preempted tasks again.
Preemptible roles may also use guarantees that are set with "rimrock quota set --lend".`,
  operands: { kind: "words", placeholder: "ROLE=NOTICE..." },
  examples: ["rimrock role preemptible batch=30s", "rimrock role preemptible batch=off"],
  run: async (_values, context) => {
    const { allocation } = context.operator;
    const roles = someOperands(context, "ROLE=NOTICE").map(roleNotice);
    await allocation.setPreemptible(roles);
    const { roles: set = [] } = await allocation.preemptible();
    const lines = roles.map(({ role, notice_seconds: notice }) => {
      if (notice !== undefined)
        return `role ${role} is now preemptible, with a notice of ${formatSpan(notice * 1_000)}`;
      const parent = set.find((other) => role.startsWith(`${other.role}/`))?.role;
      return parent === undefined
        ? `role ${role} is no longer preemptible`
        : `role ${role} is still preemptible, because its parent role ${parent} is`;
    });
    return printDone(context, lines.join("\n"), roles);
  },
});

/** Parses `batch=30s` or `batch=off`. */
function roleNotice(word: string): rimrock.PreemptibleRole {
  const [, role = "", text = ""] = /^(.+)=(.+)$/.exec(word) ?? [];
  if (text === "off") return { role };
  const ms = parseDurationMs(text, { bareUnit: "secs" });
  if (ms.ok) return { role, notice_seconds: ms.value / 1_000 };
  return failUsage(`expected ROLE=NOTICE, such as batch=30s or batch=off, not "${word}"`);
}

const quotaList = defineList({
  name: "quota list",
  changedBy: ["quota"],
  summary: "List role quotas: guaranteed resources and limits",
  examples: ["rimrock quota list", "rimrock quota list --json"],
  run: async (_values, context) => {
    const { get_quota } = await context.operator.ask({ type: "GET_QUOTA" });
    const configs = get_quota?.status.configs ?? [];
    return printListing(context, {
      items: configs.map(({ role, guarantees, limits, rimrock_lend }) => ({
        role,
        guarantees: plainAmounts(guarantees),
        limits: plainAmounts(limits),
        ...(rimrock_lend && { lends: true }),
      })),
      columns: {
        ROLE: ({ role }) => role,
        GUARANTEES: guaranteesText,
        LIMITS: ({ limits }) => amountsText(limits),
      },
      empty: "no role has a quota; set one with: rimrock quota set ROLE --limit cpus=4",
    });
  },
});

function plainAmounts(amounts: Readonly<Record<string, mesos.ValueScalar>> = {}): Amounts {
  return Object.fromEntries(Object.entries(amounts).map(([kind, { value }]) => [kind, value]));
}

const quotaRemove = defineCommand({
  name: "quota delete",
  summary: "Delete the guarantees and limits of roles",
  operands: { kind: "words", placeholder: "ROLE..." },
  examples: ["rimrock quota delete eng"],
  run: (_values, context) =>
    changeEach(context, {
      noun: "role",
      done: "no longer has a quota",
      call: (role) => ({ type: "REMOVE_QUOTA", remove_quota: { role } }),
    }),
});

const weightList = defineList({
  name: "weight list",
  changedBy: ["weight"],
  summary: "List the roles whose weight has been set",
  examples: ["rimrock weight list"],
  run: async (_values, context) => {
    const { get_weights } = await context.operator.ask({ type: "GET_WEIGHTS" });
    const infos = get_weights?.weight_infos ?? [];
    return printListing(context, {
      items: infos.map(({ role = "", weight }) => ({ role, weight })),
      columns: { ROLE: ({ role }) => role, WEIGHT: ({ weight }) => String(weight) },
      empty:
        "every role has the default weight of 1; change one with: rimrock weight set ROLE=WEIGHT",
    });
  },
});

const weightSet = defineCommand({
  name: "weight set",
  summary: "Set role weights, which determine their fair shares",
  description: `When roles compete for resources, a role with weight 2 gets twice the share of a role with
weight 1. The default weight is 1.`,
  operands: { kind: "words", placeholder: "ROLE=WEIGHT..." },
  examples: ["rimrock weight set eng=2", "rimrock weight set eng=2 batch=0.5"],
  run: async (_values, context) => {
    const infos = roleNumbers(context, "weight").map(([role, weight]) => ({ role, weight }));
    const sentence = infos
      .map(({ role, weight }) => `role ${role} now has weight ${weight}`)
      .join("\n");
    const call = { type: "UPDATE_WEIGHTS", update_weights: { weight_infos: infos } } as const;
    await context.operator.change(call);
    return printDone(context, sentence, infos);
  },
});

const quotaSet = defineCommand({
  name: "quota set",
  summary: "Set the guarantees and limits of a role, including its subroles",
  description: `Replaces the role's entire quota: a resource that you omit has no guarantee and no limit. KIND
is a resource such as cpus, mem, disk or gpus. For mem and disk, a plain number means MB.

An unused guarantee is kept free. With --lend, preemptible roles may use it, and their tasks are
preempted when the role needs it back. Services, jobs and runs ask for it back; another framework
must send claims. See "rimrock role preemptible --help".`,
  flags: {
    guarantee: {
      kind: "texts",
      placeholder: "KIND=AMOUNT",
      help: "amount that is always kept available for the role",
    },
    limit: {
      kind: "texts",
      placeholder: "KIND=AMOUNT",
      help: "maximum amount that the role may use",
    },
    lend: { kind: "switch", help: "let preemptible roles use the guarantee while it is unused" },
    force: { kind: "switch", help: "set the quota even if the cluster cannot meet it now" },
  },
  operands: { kind: "words", placeholder: "ROLE" },
  examples: [
    "rimrock quota set eng --guarantee cpus=2 --limit cpus=8 --limit mem=4096",
    "rimrock quota set prod --guarantee cpus=40 --lend",
    "rimrock quota set batch --limit cpus=0 --force",
  ],
  run: async ({ guarantee, limit, lend, force }, context) => {
    const [, extra] = context.operands.words;
    if (extra?.includes("=")) failUsage(`did you mean --limit ${extra}?`);
    const role = oneOperand(context, "specify one role");
    const guarantees = amountsOf("--guarantee", guarantee);
    const limits = amountsOf("--limit", limit);
    if (guarantee.length + limit.length === 0) {
      failUsage(
        "specify at least one --guarantee or --limit; to delete a quota, use: rimrock quota delete ROLE",
      );
    }
    if (lend && guarantee.length === 0) failUsage("--lend needs a --guarantee to lend");
    const config = { role, guarantees, limits, rimrock_lend: lend };
    const update_quota = { force, quota_configs: [config] };
    const { get_quota } = await context.operator.ask({ type: "GET_QUOTA" });
    await context.operator.change({ type: "UPDATE_QUOTA", update_quota });
    const before = get_quota?.status.configs?.find((it) => it.role === role);
    const dropped = before ? droppedFlags(before, config).join(" ") : "";
    if (dropped) warn(context, `this replaced the whole quota, and dropped ${dropped}`);
    if (lend)
      await warnOfOwnFrameworks(context, role).catch((error: Error) =>
        warn(context, `could not check the role's frameworks: ${error.message}`),
      );
    // A master that cannot lend ignores the field, but fails this request.
    if (lend && !(await context.operator.allocation.preemptible()).roles?.length) {
      context.terminal.err(
        "no role can borrow the guarantee yet; run: rimrock role preemptible ROLE=NOTICE\n",
      );
    }
    return printDone(context, `set the quota of role ${role}`, config);
  },
});

const quotaPerPerson = defineCommand({
  name: "quota per-person",
  summary: "Limit what each person's runs use in a role",
  description: `Replaces the limit that applies to each person who submits runs or Slurm jobs to the role. Runs
that would exceed it wait, and running ones are not stopped. "off" removes the limit.
"rimrock role people" shows what each person uses.`,
  operands: { kind: "words", placeholder: "ROLE KIND=AMOUNT..." },
  examples: ["rimrock quota per-person lab cpus=16 gpus=2", "rimrock quota per-person lab off"],
  run: async (_values, context) => {
    const [role = "", ...words] = someOperands(context, "ROLE");
    if (words.length === 0) failUsage('specify a role and its limits, such as "lab cpus=16"');
    const isOff = words.join() === "off";
    const limits = isOff ? {} : plainAmounts(amountsOf("a limit", words));
    await context.operator.allocation.setPersonLimit(role, limits);
    const sentence = isOff
      ? `role ${role} no longer limits what each person uses`
      : `each person in role ${role} may now use ${amountsText(limits)}`;
    return printDone(context, sentence, { role, limits });
  },
});

type QuotaConfig = {
  readonly [K in "guarantees" | "limits"]?: Readonly<Record<string, mesos.ValueScalar>>;
} & { readonly rimrock_lend?: boolean };

/** The flags that would have kept what only the old quota has. */
function droppedFlags(before: QuotaConfig, after: QuotaConfig): string[] {
  const of = (flag: string, part: "guarantees" | "limits") =>
    Object.entries(before[part] ?? {})
      .filter(([kind]) => after[part]?.[kind] === undefined)
      .map(([kind, { value }]) => `${flag} ${kind}=${value}`);
  const lend = before.rimrock_lend && !after.rimrock_lend ? ["--lend"] : [];
  return [...of("--guarantee", "guarantees"), ...of("--limit", "limits"), ...lend];
}

/** Only the built-in frameworks are known to send claims. */
async function warnOfOwnFrameworks(context: CommandContext, role: string): Promise<void> {
  const search = { state: ["live"], limit: 300 } as const;
  const { frameworks } = await context.operator.records.read("GET /frameworks/search", search);
  const names = frameworks
    .filter(({ name = "", principal = null }) => !isBuiltIn({ name, principal }))
    .filter(({ roles = [] }) => roles.some((it) => `${it}/`.startsWith(`${role}/`)))
    .map(({ name }) => printable(name ?? ""));
  if (names.length > 0)
    warn(
      context,
      `these frameworks cannot get the guarantee back unless they send claims: ${names.join(", ")}`,
    );
}

function amountsOf(flag: string, texts: readonly string[]): Record<string, mesos.ValueScalar> {
  const entries = texts.map((text) => amountOf(flag, text));
  return Object.fromEntries(entries.map(([kind, value]) => [kind, { value }]));
}

/** `cpus=2` and the like; the error continues the flag's name. */
export function amountOf(flag: string, text: string): readonly [kind: string, amount: number] {
  const [, kind = "", amount = ""] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (kind === "") failUsage(`${flag} must be KIND=AMOUNT, such as cpus=2, not "${text}"`);
  const value = parseAmount(kind, amount);
  return value.ok ? [kind, value.value] : failUsage(`${flag} ${text}: ${value.error}`);
}

/** Parses operands such as `eng=2`. */
function roleNumbers(context: CommandContext, what: "weight" | "priority"): [string, number][] {
  const form = `ROLE=${what.toUpperCase()}`;
  const words = someOperands(context, form);
  const isValid = what === "priority" ? Number.isInteger : Number.isFinite;
  return words.map((word) => {
    const [, role = "", text = ""] = /^(.+)=(.+)$/.exec(word) ?? [];
    if (role !== "" && isValid(Number(text))) return [role, Number(text)];
    const rule = what === "priority" ? `${form} with a whole number` : form;
    const lacksEquals = words.length === 2 && words[1] !== "" && Number.isFinite(Number(words[1]));
    const hint = lacksEquals ? `: did you mean "${words.join("=")}"?` : "";
    return failUsage(`expected ${rule}, not "${word}"${hint}`);
  });
}

export const roleCommands = [
  roleList,
  rolePeople,
  rolePriority,
  rolePreemptible,
  quotaList,
  quotaSet,
  quotaPerPerson,
  quotaRemove,
  weightList,
  weightSet,
  ...policyCommands,
];
