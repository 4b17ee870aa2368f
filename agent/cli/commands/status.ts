/** `rimrock status`: what needs attention, and how full the cluster is. */

import type { Concern } from "../../../worker/sdk/attention/concerns.ts";
import { type Survey, survey, verdictOf } from "../../../worker/sdk/attention/survey.ts";
import { withOff } from "../../../worker/sdk/views/agent.ts";
import { stateCounts } from "../../../worker/sdk/views/states.ts";
import { formatAmount, formatNumber } from "../../../worker/std/readable.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { warnIfIsolationUnset } from "../toolkit/access/isolation.ts";
import { type CommandContext, defineCommand } from "../toolkit/command.ts";
import { watchFlag, watchOutput } from "../toolkit/list/watch.ts";
import { explanationLines, messageLines } from "../toolkit/terminal/explanation.ts";
import { alignColumns, paint, printable, printJson, warn } from "../toolkit/terminal/print.ts";

const CONCERNS_SHOWN = 4;
const WIDTH = 100;
const AGENT_ID = /^[0-9a-f-]{36}-S\d+$/;
const CHANGED_BY = ["task", "agent", "framework", "quota", "hook", "service", "job", "run"];

export const status = defineCommand({
  name: "status",
  summary: "Show the cluster's problems and resource allocation",
  description: `Lists every service that is down, then other problems up to a total of ${CONCERNS_SHOWN}. Each has
its cause, and a command to investigate it. Below that are counts by state, and the allocated and
free CPU, memory and GPUs. "Offered" resources are unused, but a framework is deciding whether to
use them.`,
  flags: { all: { kind: "switch", short: "a", help: "list every problem" }, ...watchFlag },
  examples: ["rimrock status", "rimrock status --all", "rimrock status --watch"],
  run: ({ all, watch }, context) => {
    const print = (into: CommandContext): Promise<number> => printStatus(into, { all });
    return watch ? watchOutput(context, CHANGED_BY, print) : print(context);
  },
});

async function printStatus(
  context: CommandContext,
  { all }: { readonly all: boolean },
): Promise<number> {
  const {
    terminal,
    operator: { records },
  } = context;
  const [found, series] = await Promise.all([
    survey((route, parameters) => records.read(route, parameters), context.operator.clock),
    records.resourceSeries({ since: "1m" }),
  ]);
  const resources = Object.entries(series.resources).map(
    ([name, { total, allocated, offered, free, unavailable }]) => {
      return {
        name,
        total: total.at(-1),
        allocated: allocated.at(-1),
        offered: offered.at(-1),
        free: free.at(-1),
        unavailable: unavailable?.at(-1) ?? 0,
      };
    },
  );
  if (context.json) return printJson(context, { verdict: verdictOf(found), ...found, resources });
  const shown = found.concerns.filter(({ outage }, at) => all || outage || at < CONCERNS_SHOWN);
  const hidden = found.concerns.length - shown.length;
  const more = `  and ${formatNumber(hidden)} more: ${paint(terminal, "dim", "rimrock status --all")}`;
  const namesAgent = shown.some(({ command }) => command.some((word) => AGENT_ID.test(word)));
  // Full IDs are always right, so a failed lookup need not fail the report.
  const fullAgentIds = namesAgent && (await hasImportedAgents(context).catch(() => true));
  const blocks = shown.map((it) => concernLines(context, it, { fullAgentIds }));
  if (hidden > 0) blocks.push([more]);
  const concerns = blocks.flatMap((lines) => [...lines, ""]);
  const { detached_volumes: detached } = found;
  const volumes = detached
    ? [["volumes", `${formatNumber(detached)} detached; see: rimrock volume list`]]
    : [];
  const counts = [...countRows(found), ...volumes];
  const levels = resources
    .filter(({ name, total }) => name === "cpus" || name === "mem" || (name === "gpus" && total))
    .map(({ name, total, allocated, offered, free, unavailable }) => {
      const text = (value?: number): string => formatAmount(name, value);
      const rest = unavailable > 0 ? `, ${text(unavailable)} on unavailable agents` : "";
      return [
        name,
        `${text(allocated)} of ${text(total)} allocated, ${text(offered)} offered, ${text(free)} free${rest}`,
      ];
    });
  const { idle_cpus: idle } = found;
  const hints = idle
    ? [
        ["hint", printable(idle.message)],
        [
          "",
          printable(
            `Batch work is waiting, and can use them with --spare. See: rimrock why ${idle.waiting}`,
          ),
        ],
      ]
    : [];
  terminal.out(
    `${[paint(terminal, "bold", verdictOf(found)), ...concerns, ...alignColumns([...counts, ...levels, ...hints])].join("\n")}\n`,
  );
  for (const sentence of found.unchecked) warn(context, printable(sentence));
  await warnIfIsolationUnset(context);
  return 0;
}

/** Agents that joined different clusters can share a short ID. Their IDs then begin differently. */
async function hasImportedAgents({ operator: { records } }: CommandContext): Promise<boolean> {
  const [first, last] = await Promise.all(
    (["id", "-id"] as const).map(async (sort) => {
      const { agents } = await records.search("agents", { sort, limit: 1, fields: ["id"] });
      return agents[0]?.id.replace(/-S\d+$/, "");
    }),
  );
  return first !== last;
}

/** The problem, its cause, and the command that shows more. */
function concernLines(
  { terminal, keyboard }: CommandContext,
  concern: Concern,
  { fullAgentIds }: { readonly fullAgentIds: boolean },
): string[] {
  const { severity, what, why, next, command } = concern;
  const width = Math.min(keyboard.size()?.columns || WIDTH, WIDTH) - 4;
  // On its own, 0000 would mean the first framework, even if this is a built-in one.
  const words = command.map((word) =>
    fullAgentIds && AGENT_ID.test(word) ? word : word.replace(/^[0-9a-f-]{36}-(?!0000$)/, ""),
  );
  const last = printable(shellLine(["rimrock", ...words]));
  const cause = (concern.isTaskMessage ? messageLines : explanationLines)(printable(why), width);
  return [
    `  ${paint(terminal, severity === "waiting" ? "yellow" : "red", printable(what))}`,
    ...cause.map(({ text, isCommand }) => `${isCommand ? "      " : "    "}${text}`),
    ...(cause.some(({ text }) => text === last)
      ? []
      : [`    ${paint(terminal, "dim", `${next}: ${last}`)}`]),
  ];
}

/** A cluster that only runs other frameworks has no lines for services and jobs. */
function countRows({ counts, agents_off, fleets }: Survey): string[][] {
  const shown = { ...counts, agents: withOff(counts.agents, agents_off) };
  const rows = Object.entries(shown).flatMap(([kind, states = {}]) => {
    const text = stateCounts(states);
    if (text === "" && (kind === "services" || kind === "jobs")) return [];
    return [[kind, text || "none"]];
  });
  return fleets ? [...rows, ["fleets", `${formatNumber(fleets)}; see: rimrock fleet list`]] : rows;
}
