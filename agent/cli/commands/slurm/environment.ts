/** Which of the submitter's variables a job gets. */

import type { Environment } from "../../toolkit/command.ts";
import { JOB_FOLDER } from "./job-scripts.ts";
import { invalid } from "./values.ts";

/** The CLI's credentials, what the agent and the wrapper set, and what a shell keeps itself. */
const NEVER =
  /^(?:(?:RIMROCK|CLOUDFLARE_API|MESOS|SLURMD?)_.*|\w+_VISIBLE_DEVICES|TRACEPARENT|HOSTNAME|(?:OLD)?PWD|IFS|OPTIND|PPID|E?UID|(?:SHELL|BASH)OPTS|_[a-z_]*)$/;
/** They only name the cluster, so that a job can submit others with a stored login. */
const CLUSTER = /^RIMROCK_(?:MASTER|CONTEXT|CA)$/;
/** Inside a task, these are the task's own. */
const OF_TASK =
  /^(?:HOST|PORTS?(?:\d+|_\w+)?|MASTER_(?:ADDR|PORT)|(?:PET|MARATHON|CHRONOS|HYDRA|OMPI_MCA)_.*|PBS_NODEFILE|LIBPROCESS_IP)$/;
const LOGIN = ["HOME", "USER", "LOGNAME", "SHELL"];

/** `choice` is the value of --export. */
export function exportedVariables(own: Environment, choice = "ALL"): Map<string, string> {
  const items = choice.match(/(?:"[^"]*"|'[^']*'|[^,])+/g) ?? [];
  const isAll = items.some((item) => item.toUpperCase() === "ALL");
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
  for (const item of items.filter((it) => it.includes("="))) {
    const [, name = "", value = ""] =
      /^([A-Za-z_]\w*)=(.*)$/s.exec(item) ?? invalid("export", item, "NAME or NAME=VALUE");
    variables.set(name, value.replace(/^(["'])(.*)\1$/s, "$2"));
  }
  return variables;
}
