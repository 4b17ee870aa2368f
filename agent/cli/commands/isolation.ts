/** `rimrock isolation`: what the tasks of tenants may do to a machine. */

import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import type { ListedService } from "../../../worker/protocol/services/answers.ts";
import { ISOLATION_MODES } from "../../../worker/protocol/tasks/isolation.ts";
import { allPages } from "../../../worker/sdk/pages.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { alignColumns, counted, printable, warn } from "../toolkit/terminal/print.ts";

const show = defineCommand({
  name: "isolation show",
  summary: "Show the isolation mode for the tasks of non-operators",
  examples: ["rimrock isolation show"],
  run: (_values, context) => printIsolation(context),
});

const set = defineCommand({
  name: "isolation set",
  summary: "Set whether non-operators' tasks are confined (strict) or not (trusted)",
  description: `The mode applies to tenants: everyone who is not an operator. With "strict", their tasks run
unprivileged (as root only inside a container image), see the host's file system read-only, and
can mount only allowed host paths. Agents that cannot enforce this run only operators' tasks. With
"trusted", tenants' tasks can run as root and mount any host path. Running tasks keep their
privileges until they restart.`,
  flags: {
    allow: {
      kind: "texts",
      placeholder: "PATH[:ro]",
      help: "host path that tenants may mount; replaces the allow list",
    },
  },
  operands: { kind: "words", placeholder: "strict|trusted" },
  examples: [
    "rimrock isolation set strict",
    "rimrock isolation set strict --allow /srv/data --allow /srv/models:ro",
    "rimrock isolation set trusted",
  ],
  run: async ({ allow }, context) => {
    const asked = oneOperand(context, "specify one mode: strict or trusted");
    const mode = ISOLATION_MODES.find((known) => known === asked);
    if (mode === undefined) return failUsage(`the mode must be strict or trusted, not "${asked}"`);
    const { isolation } = context.operator;
    const before = await isolation.get();
    await isolation.set({ mode, ...(allow.length > 0 && { allow: { host_paths: allow } }) });
    if (mode === "strict" && before.mode !== mode) await warnOfRunningTasks(context);
    return printIsolation(context);
  },
});

const allow = defineCommand({
  name: "isolation allow",
  summary: "Let non-operators' tasks mount host paths under strict isolation",
  description: "A path includes its subdirectories. With :ro, it can only be mounted read-only.",
  operands: { kind: "words", placeholder: "PATH[:ro]..." },
  examples: ["rimrock isolation allow /srv/data /srv/models:ro"],
  run: (_values, context) => {
    const added = someOperands(context, "host path");
    return change(context, ({ host_paths = [] }) => ({
      allow: { host_paths: [...without(host_paths, added), ...added] },
    }));
  },
});

const disallow = defineCommand({
  name: "isolation disallow",
  summary: "Remove host paths from the allow list of strict isolation",
  description: "Running tasks keep their mounts until they restart.",
  operands: { kind: "words", placeholder: "PATH..." },
  examples: ["rimrock isolation disallow /srv/data"],
  run: (_values, context) => {
    const removed = someOperands(context, "host path");
    return change(context, ({ host_paths: known = [] }) => {
      const [unknown] = without(removed, known);
      if (unknown) fail(`${unknown} is not in the allow list; see: rimrock isolation show`);
      return { allow: { host_paths: without(known, removed) } };
    });
  },
});

const OWN_USERS =
  "under strict isolation, non-operators' tasks in any team can run only as their owner's " +
  'Unix user or nobody; allow other users in the access list run_tasks (see "rimrock acl")';

const share = defineCommand({
  name: "isolation share",
  summary: "Let teams write to the agents' shared directories under strict isolation",
  description: `Runs and jobs without an image in these teams can write to each agent's --shared-dirs. While any
team can, every non-operator may run tasks only as the Unix user with their own user name,
as "nobody", or as the users that the access list run_tasks allows. PARENT/% stands for all teams
below PARENT.`,
  operands: { kind: "words", placeholder: "TEAM..." },
  examples: ["rimrock isolation share physics biology"],
  run: async (_values, context) => {
    const added = someOperands(context, "team");
    const code = await change(context, ({ sharing_roles = [] }) => ({
      share: { roles: [...sharing_roles, ...added] },
    }));
    warn(context, OWN_USERS);
    return code;
  },
});

const unshare = defineCommand({
  name: "isolation unshare",
  summary: "Stop teams from writing to the agents' shared directories",
  description: "Running tasks keep their mounts until they end.",
  operands: { kind: "words", placeholder: "TEAM..." },
  examples: ["rimrock isolation unshare biology"],
  run: (_values, context) => {
    const removed = someOperands(context, "team");
    return change(context, ({ sharing_roles: known = [] }) => {
      const unknown = removed.find((role) => !known.includes(role));
      if (unknown) fail(`${unknown} has no shared directories; see: rimrock isolation show`);
      return { share: { roles: known.filter((role) => !removed.includes(role)) } };
    });
  },
});

export const isolationCommands = [show, set, allow, disallow, share, unshare];

async function warnOfRunningTasks(context: CommandContext): Promise<void> {
  const services = await allPages<"services", ListedService>("services", (page) =>
    context.operator.services.list(page),
  );
  const ids = services.filter((it) => it.is_tenant && it.counts.running > 0).map(({ id }) => id);
  // An earlier release does not say which services are tenants'.
  const advice =
    ids.length === 0
      ? "restart any service of a non-operator with: rimrock service restart NAME"
      : `restart the services of non-operators with:${ids.map((id) => `\n  rimrock service restart ${id}`).join("")}`;
  warn(
    context,
    `tasks that are already running keep their privileges until they restart; ${advice}`,
  );
}

function without(entries: readonly string[], others: readonly string[]): readonly string[] {
  const pathOf = (entry: string): string => entry.replace(/:ro$/, "");
  return entries.filter((entry) => !others.map(pathOf).includes(pathOf(entry)));
}

async function change(
  context: CommandContext,
  listsAfter: (before: rimrock.Isolation) => Omit<rimrock.SetIsolation, "mode">,
): Promise<number> {
  const { isolation } = context.operator;
  const before = await isolation.get();
  if (!before.is_set)
    fail("no isolation mode is set; set one first with: rimrock isolation set strict");
  await isolation.set({ mode: before.mode, ...listsAfter(before) });
  return printIsolation(context);
}

async function printIsolation(context: CommandContext): Promise<number> {
  const isolation = await context.operator.isolation.get();
  const { host_paths = [], sharing_roles = [], unable_agents = [] } = isolation;
  const rows = [
    ["mode", modeText(isolation)],
    ["allowed host paths", printable(host_paths.join(", ")) || "none"],
    ["teams with shared directories", printable(sharing_roles.join(", ")) || "none"],
    ["agents", printable(agentsText(isolation))],
  ];
  const value = { ...isolation, host_paths, sharing_roles, unable_agents };
  return printDone(context, alignColumns(rows).join("\n"), value);
}

function modeText({ mode, is_set }: rimrock.Isolation): string {
  if (mode === "strict")
    return "strict: non-operators' tasks run unprivileged, and see the host read-only";
  return `trusted${is_set ? "" : " (not set)"}: non-operators' tasks may run as root, and mount any host path`;
}

function agentsText({ unable_agent_count: count, unable_agents = [] }: rimrock.Isolation): string {
  if (count === 0) return "all can enforce strict isolation";
  const names = [...unable_agents, ...(count > unable_agents.length ? ["..."] : [])].join(", ");
  return (
    `${counted(count, "agent")} cannot enforce strict isolation (${names}); see "rimrock ` +
    'agent logs AGENT" for the reason, or upgrade an old agent'
  );
}
