import type { GraphNode, JobGraph, JobRun } from "../../../../worker/protocol/jobs/answers.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { printJson, warn } from "../../toolkit/terminal/print.ts";
import { runColumns } from "./list.ts";
import { runIn, runOperands } from "./operands.ts";
import { judge, poll, WAIT_HELP, type Waiting, waitFlags, waitFor } from "./wait.ts";

const INDENT_MAX = 12;

export const graph = defineCommand({
  name: "job graph",
  summary: "Show a job's dependency graph and the state of each job's run",
  description: `Shows the runs for the scheduled time TIME (default: the latest). --wait waits for all of them.\n\n${WAIT_HELP}`,
  flags: { dot: { kind: "switch", help: "print the graph in Graphviz DOT format" }, ...waitFlags },
  operands: runOperands,
  examples: ["rimrock job graph backup --wait", "rimrock job graph backup --dot"],
  run: async ({ dot, wait, timeout }, context) => {
    if (dot && context.json) failUsage("use --dot or --json, not both");
    const { name, due } = runIn(context);
    const print = dot ? printDot : printGraph;
    const first = await context.operator.jobs.graph(name, { due });
    if (first.truncated)
      warn(context, "the dependency graph is too large; some jobs are not shown");
    if ((due || wait || timeout) && runsOf(first).length === 0)
      fail(
        `the dependency graph of ${name} has no runs${due ? " at that scheduled time" : ""}; see: rimrock job history ${name}`,
      );
    if (!wait && !timeout) return print(context, first);
    return await waitFor(context, timeout, (waiting) =>
      concludeGraph(waiting, { name, due: first.due }, print),
    );
  },
});

/** Waits for all runs of the due time, prints them, and returns the exit code. */
export async function concludeGraph(
  waiting: Waiting,
  { name, due }: ReturnType<typeof runIn>,
  print = printGraph,
): Promise<number> {
  const read = () => waiting.operator.jobs.graph(name, { due, signal: waiting.signal });
  const last = await poll(waiting, read, (now) => runsOf(now).find(({ ended }) => !ended));
  print(waiting, last);
  const bad = runsOf(last).filter(({ state }) => state !== "succeeded");
  const cause = bad.find(({ state }) => state !== "skipped") ?? bad[0];
  return cause ? judge(waiting, cause) : 0;
}

function runsOf({ nodes }: JobGraph): readonly JobRun[] {
  return nodes.flatMap(({ run }) => run ?? []);
}

function stateOf({ run, paused }: GraphNode): string {
  if (run) return runColumns.STATE(run);
  return paused ? "paused" : "-";
}

function printGraph(context: CommandContext, found: JobGraph): number {
  if (context.json) return printJson(context, found);
  if (found.due) context.terminal.out(`Runs scheduled for ${found.due}\n`);
  return printListing(context, {
    items: found.nodes,
    columns: {
      NAME: ({ name, depth }) => "  ".repeat(Math.min(depth, INDENT_MAX)) + name,
      STATE: stateOf,
      DURATION: ({ run }) => (run ? runColumns.DURATION(run) : "-"),
      AFTER: ({ parents, when }) => parents.join(when === "any" ? " or " : ", ") || "-",
      REASON: ({ run }) => run?.why ?? "",
    },
    empty: "the graph has no jobs",
  });
}

/** Names of jobs need no escapes. */
function printDot({ terminal }: CommandContext, { nodes }: JobGraph): number {
  const lines = nodes.flatMap((node) => [
    `"${node.name}" [label="${node.name}\\n${stateOf(node)}"];`,
    ...node.parents.map((parent) => `"${parent}" -> "${node.name}";`),
  ]);
  terminal.out(`${["digraph jobs {", "node [shape=box];", ...lines].join("\n  ")}\n}\n`);
  return 0;
}
