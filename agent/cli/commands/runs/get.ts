/** Downloads a run's results from the last attempt of each instance. */

import { mkdirSync } from "node:fs";
import { posix } from "node:path";
import type { LaunchedTask, Run } from "../../../../worker/protocol/runs/runs.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { type CommandContext, defineCommand, failUsage, orFail } from "../../toolkit/command.ts";
import { sandboxOf } from "../../toolkit/tasks/task-place.ts";
import { printJson } from "../../toolkit/terminal/print.ts";
import { makeFolder, pathIn } from "../files/download.ts";
import { Download, pathInSandbox } from "../files/files.ts";
import { idOf, locate } from "./status.ts";

const PAGE_LENGTH = 200;
const DOWNLOADS_AT_ONCE = 8;

export const runsGet = defineCommand({
  name: "runs get",
  summary: "Download a file or directory from each instance of a run",
  description: `PATH is relative to the sandbox of each instance's last attempt. It is saved as DIRECTORY/PATH,
or with several instances as DIRECTORY/NUMBER/PATH; a group adds the task's name. DIRECTORY
defaults to the current directory, or to the run's ID for several instances or the PATH ".".
Otherwise it works like "rimrock files get", and writes nothing outside DIRECTORY.`,
  flags: { force: { kind: "switch", help: "overwrite local files that differ" } },
  operands: { kind: "words", placeholder: "RUN PATH [DIRECTORY]" },
  examples: ["rimrock runs get train model.pt", "rimrock runs get align out ./results"],
  run: async ({ force }, context) => {
    const [word, path, directory, extra] = context.operands.words;
    if (word === undefined || path === undefined || extra !== undefined)
      return failUsage("specify a run and a path: rimrock runs get RUN PATH [DIRECTORY]");
    const paths = [pathInSandbox(path)];
    const run = await context.operator.runs.get(await idOf(context, word));
    const summary = await downloadResults(context, run, { paths, directory, force });
    if (context.json) printJson(context, summary);
    return summary.problems.length === 0 ? 0 : 1;
  },
});

interface Wanted {
  /** From `pathInSandbox`. */
  readonly paths: readonly string[];
  readonly directory?: string;
  readonly force: boolean;
}

/** One instance's problem is reported, and does not stop the others. */
export async function downloadResults(
  context: CommandContext,
  run: Run,
  { paths, directory, force }: Wanted,
): Promise<Download["summary"]> {
  const download = new Download(context, { force });
  // With a launcher, only the first member runs the command.
  const count = run.gang?.launcher ? 1 : run.instances;
  const root = directory || (count > 1 || paths.includes(".") ? orFail(pathIn(".", run.id)) : ".");
  const get = async (task: LaunchedTask, frameworkId: string, folders: readonly string[]) => {
    const sandbox = sandboxOf(await locate(context, task, frameworkId));
    mkdirSync(root, { recursive: true });
    for (const path of paths) {
      const to = [...folders, ...path.split("/").filter((name) => name !== ".")].reduce(
        (parent, name, at) => {
          if (at > 0) orFail(makeFolder(parent));
          return orFail(pathIn(parent, name));
        },
        root,
      );
      const place = { agentId: task.agent.id, path: posix.join(sandbox, path) };
      await download.get(place, to).catch((error) => download.report(`task ${task.id}`, error));
    }
  };
  let launched = 0;
  for (let cursor: string | undefined = "0"; cursor !== undefined && +cursor < count;) {
    const page = await context.operator.runs.instances(run.id, { cursor, limit: PAGE_LENGTH });
    const left = page.instances.filter(({ number, tasks }) => number <= count && tasks.length > 0);
    launched += left.length;
    const work = async (): Promise<void> => {
      for (let instance = left.shift(); instance; instance = left.shift()) {
        for (const task of instance.tasks) {
          const folders = [
            ...(count > 1 ? [String(instance.number)] : []),
            ...(instance.tasks.length > 1 ? task.id.split(".").slice(-1) : []),
          ];
          await get(task, page.frameworkId ?? "", folders).catch((error) =>
            download.report(`task ${task.id}`, error),
          );
        }
      }
    };
    await Promise.all(Array.from({ length: DOWNLOADS_AT_ONCE }, work));
    cursor = page.next;
  }
  if (launched < count)
    download.problem(`run ${run.id} has not started ${formatCount(count - launched, "instance")}`);
  download.done(root);
  return download.summary;
}
