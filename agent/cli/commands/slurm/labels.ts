/** What a job has that a run lacks. It is stored in the run's labels, as `slurm.NAME`. */

import type { ListedRun } from "../../../../worker/protocol/runs/runs.ts";

const PREFIX = "slurm.";
/** The default partition, which has every agent. */
export const ALL_PARTITION = "all";
/** A feature is an agent attribute with this value. */
export const HAS_FEATURE = "true";

export const COMMENT_LENGTH = 256;

type Name = "name" | "partition" | "workdir" | "output" | "error" | "comment" | "array";
/** Options that are stored as they were given, only to be shown and to select jobs. */
export const SHOWN_OPTIONS = [
  "qos",
  "wckey",
  "constraint",
  "nodelist",
  "exclude",
  "dependency",
  "input",
] as const;
type Shown = (typeof SHOWN_OPTIONS)[number] | "command" | "taskCpus" | "tmp" | "noRequeue";
/** `tasks` and `cpus` count the whole job, `mem` and `gpus` one node. */
export type JobLabels = {
  readonly [Key in Name | Shown | "tasks" | "cpus" | "mem" | "gpus"]?: string | undefined;
};

/** In an update, an empty value removes the label. */
export function storedLabels(labels: JobLabels): Record<string, string> {
  return Object.fromEntries(
    Object.entries(labels).flatMap(([name, value]) =>
      value === undefined ? [] : [[PREFIX + name, value]],
    ),
  );
}

/** Empty for a run that was not submitted as a job. */
export function labelsOf({ labels = {} }: ListedRun): JobLabels {
  const own = Object.entries(labels).filter(([name]) => name.startsWith(PREFIX));
  return Object.fromEntries(own.map(([name, value]) => [name.slice(PREFIX.length), value]));
}

/** A job's name may be any text, but a run's becomes part of IDs. */
export function runNameOf(jobName: string): string {
  return jobName.slice(0, 100).replace(/[^\w.-]|^\.|^$/g, "_");
}
