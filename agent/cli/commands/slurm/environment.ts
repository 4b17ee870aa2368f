/** Which variables a job gets from its submitter, and a task from `srun`. */

import type { Environment } from "../../toolkit/command.ts";
import type { Caller, Variables } from "./step/caller.ts";
import { invalid } from "./values.ts";

/** The CLI's credentials, what the agent and the wrapper set, and what a shell keeps itself. */
const NEVER =
  /^(?:(?:RIMROCK|CLOUDFLARE_API|MESOS|SLURMD?)_.*|\w+_VISIBLE_DEVICES|TRACEPARENT|HOSTNAME|(?:OLD)?PWD|IFS|OPTIND|PPID|E?UID|(?:SHELL|BASH)OPTS|_[a-z_]*)$/;
/** They only name the cluster, so that a job can submit others with a stored login. */
const CLUSTER = /^RIMROCK_(?:MASTER|CONTEXT|CA)$/;
/** Inside a task, these are the task's own. */
const OF_TASK =
  /^(?:HOST|PORTS?(?:\d+|_\w+)?|MASTER_(?:ADDR|PORT)|(?:PET|MARATHON|CHRONOS|HYDRA|OMPI_MCA|PRTE_MCA|PMIX?)_.*|PBS_NODEFILE|LIBPROCESS_IP)$/;
const LOGIN = ["HOME", "USER", "LOGNAME", "SHELL"];
/** A step's tasks get these whatever --export says. */
const OF_JOB = /^(?:(?:SLURMD?|RIMROCK|MESOS)_.*|\w+_VISIBLE_DEVICES|TMPDIR)$/;
/** They describe one node of a job, so they must not travel to another. */
export const OF_NODE =
  "MESOS_[A-Z_]*|RIMROCK_(CONTAINER_ID|MEMBER_INDEX|RUN_INSTANCE|SLURM_(DIR|PID|STEP|NODE|CPUS|RESET|DEADLINE))|[A-Z]*_VISIBLE_DEVICES";
/** Those of an enclosing step, which the tasks of this one must not join. */
const OF_PMI = /^PMI(?:_(?:FD|RANK|SIZE)|X_(?:SERVER_URI\d*|NAMESPACE|RANK))$/;
export const SHELL_NAME = /^[A-Za-z_]\w*$/;
export const JOB_FOLDER = ".slurm";

/** `choice` is the value of --export. */
export function exportedVariables(own: Environment, choice = "ALL"): Map<string, string> {
  const { items, isAll, values } = readExport(choice);
  const variables = new Map<string, string>();
  const isInTask = own.RIMROCK_CONTAINER_ID !== undefined;
  for (const name of isAll ? Object.keys(own) : [...LOGIN, ...items]) {
    const value = own[name];
    // A URL may have a password.
    const isKept = CLUSTER.test(name) ? !value?.includes("@") : !NEVER.test(name);
    if (value !== undefined && isKept && !(isInTask && OF_TASK.test(name)))
      variables.set(name, value);
  }
  const path = variables.get("PATH")?.split(":");
  if (path) variables.set("PATH", path.filter((it) => !it.endsWith(`${JOB_FOLDER}/bin`)).join(":"));
  return new Map([...variables, ...Object.entries(values)]);
}

/** `choice` is the value of srun's --export. */
export function stepVariables(own: Variables, choice = "ALL"): Variables {
  const { items, isAll, values } = readExport(choice);
  const isKept = (name: string): boolean => isAll || OF_JOB.test(name) || items.includes(name);
  const kept = Object.entries(own).filter(
    ([name, value]) =>
      isKept(name) && !OF_PMI.test(name) && `${name}=${value}` !== "ENVIRONMENT=BATCH",
  );
  // Unlike sbatch, srun lets a variable that is set win over --export=ALL,NAME=VALUE.
  return { ...values, ...Object.fromEntries(kept), ...(!isAll && values) };
}

/** Replaces what describes the node of `srun` with what describes this one. */
export function onThisNode(step: Variables, { folder, variables }: Caller): Record<string, string> {
  const first = step.RIMROCK_SLURM_DIR;
  if (first === folder) return { ...step };
  const isOfNode = ([name]: [string, string]): boolean => new RegExp(`^(?:${OF_NODE})$`).test(name);
  const shared = Object.entries(step).filter((entry) => !isOfNode(entry));
  const path = step.PATH?.replace(`${first}/bin`, () => `${folder}/bin`);
  const own = Object.entries(variables).filter(isOfNode);
  return Object.fromEntries([...shared, ...own, ...(path ? [["PATH", path]] : [])]);
}

function readExport(choice: string): {
  readonly items: readonly string[];
  readonly isAll: boolean;
  readonly values: Variables;
} {
  const items: readonly string[] = choice.match(/(?:"[^"]*"|'[^']*'|[^,])+/g) ?? [];
  const values: Record<string, string> = {};
  for (const item of items.filter((it) => it.includes("="))) {
    const [, name = "", value = ""] =
      /^([A-Za-z_]\w*)=(.*)$/s.exec(item) ?? invalid("export", item, "NAME or NAME=VALUE");
    values[name] = value.replace(/^(["'])(.*)\1$/s, "$2");
  }
  return { items, isAll: items.some((item) => item.toUpperCase() === "ALL"), values };
}
