/** One of Slurm's commands. */

import { sleep } from "../../../../worker/sdk/clock.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { printJson } from "../../toolkit/terminal/print.ts";
import { type Line, RELEASE, type Syntax } from "./arguments.ts";
import { strftime } from "./style.ts";
import { parseCount } from "./values.ts";

export const CLUSTER_NAME = "rimrock";
/** There is no federation, nothing is hidden, and there are no details of requests to log. */
export const SCOPE_OPTIONS = "clusters|M= federation local sibling hide verbose|v";

export interface Tool {
  /** What follows the name and the options in the help. */
  readonly operands: string;
  readonly syntax: Syntax;
  /** `VARIABLE:OPTION` for each variable that stands for an absent option. */
  readonly variables?: string;
  /** `words`: the command line that `line` was read from. Returns the exit code. */
  run(line: Line, context: CommandContext, words: readonly string[]): Promise<number>;
}

export function printLines({ terminal }: CommandContext, lines: readonly string[]): number {
  terminal.out(lines.map((line) => `${line}\n`).join(""));
  return 0;
}

export function checkClusters({ items }: Line): void {
  if (items("clusters")?.some((name) => name !== "all" && name !== CLUSTER_NAME))
    fail("--clusters supports only 'all'; choose the cluster with RIMROCK_CONTEXT");
}

/** Prints a report of squeue or sinfo below its heading, once or as often as --iterate says. */
export async function printReport(
  context: CommandContext,
  line: Line,
  report: () => Promise<readonly string[]>,
): Promise<number> {
  const { given } = line;
  const { clock } = context.operator;
  const seconds = given.has("iterate") ? parseCount("iterate", given.get("iterate") ?? "") : 0;
  for (; ; await sleep(clock, seconds * 1_000)) {
    const heading = [
      ...(seconds || given.has("long") ? [strftime("%c", clock.now())] : []),
      ...(given.has("clusters") ? [`CLUSTER: ${CLUSTER_NAME}`] : []),
    ];
    printLines(context, [...(given.has("noheader") ? [] : heading), ...(await report())]);
    if (!seconds) return 0;
    printLines(context, [""]);
  }
}

export const wantsDocument = ({ given }: Line): boolean => given.has("json") || given.has("yaml");

/** For --json and --yaml. */
export async function printDocument(context: CommandContext, { given }: Line, content: object) {
  const [major, minor, micro] = RELEASE.split(".").map(Number);
  const meta = { Slurm: { version: { major, micro, minor }, release: RELEASE } };
  const document = { meta, errors: [], ...content };
  if (given.has("json")) return printJson(context, document);
  return printLines(context, [(await import("yaml")).stringify(document).trimEnd()]);
}
