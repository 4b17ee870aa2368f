/** What the script `srun` (`job-scripts.ts`) has recorded about its process, and the job. */

import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fail } from "../../../toolkit/command.ts";

export type Variables = Readonly<Record<string, string>>;

/** Neither is in this process: a shell drops bash's exported functions, and Node raises a limit. */
export interface Caller {
  /** The job's folder in this node's sandbox. */
  readonly folder: string;
  readonly variables: Variables;
  /** The text of /proc/PID/limits. */
  readonly limits: string;
}

/** The variable with `JobSettings` as JSON. Agents read those of later releases too. */
export const SETTINGS_VARIABLE = "RIMROCK_SLURM_SETTINGS";

export interface JobSettings {
  readonly name: string;
  readonly user: string;
  readonly appends: boolean;
  readonly nodeCpus: number;
  readonly nodeGpus: number;
  readonly taskCpus: number;
  readonly taskGpus?: number;
}

export interface Job extends JobSettings {
  readonly id: string;
  readonly nodes: readonly string[];
}

export function readCaller(folder: string): Caller {
  const path = join(folder, `caller.${process.pid}`);
  const text = readFileSync(path, "utf8");
  rmSync(path);
  const [limits = ""] = /^(?:(?:Limit|Max) .*\n)*/.exec(text) ?? [];
  const variables: Record<string, string> = {};
  for (const entry of text.slice(limits.length).split("\0")) {
    const at = entry.indexOf("=");
    if (at > 0) variables[entry.slice(0, at)] = entry.slice(at + 1);
  }
  return { folder, variables, limits };
}

export function jobOf({ variables }: Caller): Job {
  const required = (name: string): string =>
    variables[name] ?? fail(`the job's variable ${name} is missing; do not unset it`);
  // Written by `job-files.ts`.
  const settings: JobSettings = JSON.parse(required(SETTINGS_VARIABLE));
  const nodes = required("RIMROCK_SLURM_NODES").split(",");
  return { ...settings, id: required("RIMROCK_SLURM_ID"), nodes };
}
