/** `rimrock isolation`: what the tasks of tenants may do to a machine. */

import { ISOLATION_MODES } from "../../../worker/protocol/isolation.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { alignColumns, counted, printable, warn } from "../toolkit/print.ts";

const show = defineCommand({
  name: "isolation show",
  summary: "Show what tenants' tasks may do to a machine",
  examples: ["rimrock isolation show"],
  run: (_values, context) => printIsolation(context),
});

const set = defineCommand({
  name: "isolation set",
  summary: "Choose whether tenants' tasks are confined (strict) or not (trusted)",
  description: `A tenant is anyone but an operator. Under strict, its tasks run unprivileged (root only inside
an image), see the host read-only, and mount only allowed host paths. Agents that cannot enforce
this run only operators' tasks. Running tasks keep their rights until they restart.`,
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
    const asked = oneOperand(context, "name one mode: strict or trusted");
    const mode = ISOLATION_MODES.find((known) => known === asked);
    if (mode === undefined) return failUsage(`the mode is strict or trusted, not "${asked}"`);
    const { isolation } = context.operator;
    const before = await isolation.get();
    await isolation.set({ mode, ...(allow.length > 0 && { allow: { host_paths: allow } }) });
    if (mode === "strict" && before.mode !== mode)
      warn(context, "tasks that are already running keep their rights until they restart");
    return printIsolation(context);
  },
});

const allow = defineCommand({
  name: "isolation allow",
  summary: "Let tenants mount host paths under strict isolation",
  description: "A path includes what is below it. With :ro, it can only be mounted read-only.",
  operands: { kind: "words", placeholder: "PATH[:ro]..." },
  examples: ["rimrock isolation allow /srv/data /srv/models:ro"],
  run: (_values, context) => {
    const added = someOperands(context, "host path");
    return changeList(context, (known) => [...without(known, added), ...added]);
  },
});

const disallow = defineCommand({
  name: "isolation disallow",
  summary: "Remove host paths from the allow list",
  description: "Running tasks keep their mounts until they restart.",
  operands: { kind: "words", placeholder: "PATH..." },
  examples: ["rimrock isolation disallow /srv/data"],
  run: (_values, context) => {
    const removed = someOperands(context, "host path");
    return changeList(context, (known) => {
      const [unknown] = without(removed, known);
      if (unknown) fail(`${unknown} is not in the allow list; see: rimrock isolation show`);
      return without(known, removed);
    });
  },
});

export const isolationCommands = [show, set, allow, disallow];

function without(entries: readonly string[], others: readonly string[]): readonly string[] {
  const pathOf = (entry: string): string => entry.replace(/:ro$/, "");
  return entries.filter((entry) => !others.map(pathOf).includes(pathOf(entry)));
}

async function changeList(
  context: CommandContext,
  change: (known: readonly string[]) => readonly string[],
): Promise<number> {
  const { isolation } = context.operator;
  const { mode, is_set, host_paths = [] } = await isolation.get();
  if (!is_set) fail("isolation is not set; choose first with: rimrock isolation set strict");
  await isolation.set({ mode, allow: { host_paths: change(host_paths) } });
  return printIsolation(context);
}

async function printIsolation(context: CommandContext): Promise<number> {
  const isolation = await context.operator.isolation.get();
  const { host_paths = [], unable_agents = [] } = isolation;
  const rows = [
    ["mode", modeText(isolation)],
    ["host paths", printable(host_paths.join(", ")) || "none"],
    ["agents", printable(agentsText(isolation))],
  ];
  const value = { ...isolation, host_paths, unable_agents };
  return printDone(context, alignColumns(rows).join("\n"), value);
}

function modeText({ mode, is_set }: rimrock.Isolation): string {
  if (mode === "strict") return "strict: tenants' tasks run unprivileged, on a read-only host";
  return `trusted${is_set ? "" : " (not set)"}: tenants' tasks may run as root, and mount any host path`;
}

function agentsText({ unable_agent_count: count, unable_agents = [] }: rimrock.Isolation): string {
  if (count === 0) return "all can enforce strict";
  const names = [...unable_agents, ...(count > unable_agents.length ? ["..."] : [])].join(", ");
  return `${counted(count, "agent")} cannot enforce strict (${names}); an agent's log says why, unless it needs an upgrade`;
}
