/** `--dependency`: from the option to a run's dependencies, and back for display. */

import { userInfo } from "node:os";
import type { Dependency, ListedRun } from "../../../../worker/protocol/runs/runs.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import type { Submission } from "./job-files.ts";
import { findRuns, indexesOf, type Job, type JobId, nameOf, parseJobId, userOf } from "./jobs.ts";
import { invalid, splitList } from "./values.ts";

const TYPES: ReadonlyMap<string, Omit<Dependency, "run">> = new Map([
  ["afterok", { outcome: "success" }],
  ["afternotok", { outcome: "failure" }],
  ["afterany", { outcome: "any" }],
  ["aftercorr", { outcome: "success", corresponding: true }],
] as const);
const JOB_ID = /^\d+(?:_(?:\d+|\*|\[[\d,-]+\]))?$/;

export async function dependenciesOf(
  context: CommandContext,
  { line, name }: Submission,
): Promise<readonly Dependency[]> {
  const after: Dependency[] = [];
  for (const item of splitList(line.given.get("dependency") ?? "")) {
    if (item === "singleton") {
      const runs = await findRuns(context, { names: [name], isLive: true });
      const own = runs.filter((run) => nameOf(run) === name && userOf(run) === userInfo().username);
      after.push(...own.map(({ id }) => ({ run: id, outcome: "any" as const })));
      continue;
    }
    const [kind = "", ...ids] = JOB_ID.test(item) ? ["afterany", item] : item.split(":");
    const type = TYPES.get(kind);
    if (type === undefined || ids.length === 0 || !ids.every((id) => JOB_ID.test(id)))
      invalid(
        "dependency",
        item,
        "afterok, afternotok, afterany or aftercorr with IDs such as 7 or 7_2, or singleton",
      );
    for (const id of ids)
      for (const target of await targetsOf(context, parseJobId(id.replace("_*", ""))))
        after.push({ ...target, ...type });
  }
  return after;
}

/** Slurm ignores a task that does not exist, so a typo would start the job too early. */
async function targetsOf(context: CommandContext, { number, indexes }: JobId) {
  if (indexes === undefined) return [{ run: number }];
  const [run] = await findRuns(context, { ids: [{ number, indexes }] });
  const instances = new Map((run ? indexesOf(run) : []).map((index, at) => [index, at + 1]));
  return [...indexes].map((index) => ({
    run: number,
    instance:
      instances.get(index) ??
      fail(`Job dependency problem: there is no array task ${number}_${index}; see squeue -r`),
  }));
}

/** What the job still waits for. `runs` has the runs that it names, by ID. */
export function dependencyText(job: Job, runs: ReadonlyMap<string, ListedRun>): string {
  const texts = job.dependencies.map((dependency) => {
    const run = runs.get(dependency.run);
    const number = run?.number ?? dependency.run;
    const indexes = run ? indexesOf(run) : [];
    const index = dependency.instance ? indexes[dependency.instance - 1] : "*";
    const id = indexes.length > 0 ? `${number}_${index}` : number;
    return `${typeOf(job, dependency, number)}:${id}(unfulfilled)`;
  });
  return texts.join();
}

function typeOf({ run, labels }: Job, dependency: Dependency, number: number | string): string {
  // An earlier control plane lists only IDs. A number that the option lacks is from `singleton`.
  const given = new RegExp(`(after\\w*)[\\d:]*:${number}\\b`).exec(labels.dependency ?? "");
  if (run.dependencies === undefined) return given?.[1] ?? "afterany";
  if (dependency.corresponding) return "aftercorr";
  return [...TYPES].find(([, it]) => it.outcome === dependency.outcome)?.[0] ?? "afterok";
}
