/** Translates a job's settings between Chronos' fields and the model's. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { shellQuoted } from "../../../std/shell-words.ts";
import { meanLengthMs, parsePeriod } from "../model/interval.ts";
import { containerFields, shownContainer } from "./container.ts";
import type { Settings } from "./schema.ts";

/** What Chronos does for every job. */
const POLICIES: Partial<Job> = {
  when: "each",
  missed: "latest",
  queueLimit: 1,
  backoff: { seconds: 60, factor: 1, maxSeconds: 60 },
};

/** A definition, not checked yet. It always has the same keys. */
export function modelFields(
  given: Settings,
  { parents }: Pick<Job, "parents">,
): Record<string, unknown> {
  const { name, retries, cpus, mem, disk, softError, highPriority, executor } = given;
  const { script, ...program } = programOf(given);
  // In Chronos, only a due time of a schedule can be missed.
  const epsilon = parents ? undefined : parsePeriod(given.epsilon ?? "");
  const constraints = new Map(given.constraints.map((parts) => [JSON.stringify(parts), parts]));
  const variables = new Map<string, string>();
  for (const { name, value } of given.environmentVariables) {
    if (!variables.has(name)) variables.set(name, value);
  }
  const data = given.taskInfoData || `${given.executorFlags}|${given.command}`;
  return {
    ...{ name, retries, cpus, mem, disk, softError, highPriority },
    ...POLICIES,
    ...program,
    ...containerFields(given.container),
    description: given.description || undefined,
    owner: given.owner || undefined,
    user: given.runAsUser || undefined,
    env: Object.fromEntries(variables),
    fetch: [
      ...filesOf(given).map(({ output_file, ...rest }) => ({
        ...rest,
        destPath: output_file || undefined,
      })),
      ...(script ? [script] : []),
    ],
    // IS takes fewer characters than CLUSTER, which with a value means the same.
    constraints: [...constraints.values()].map(([field, operator, value = ""]) => {
      const equals = /^[\w/.-]*$/.test(value) ? "IS" : "CLUSTER";
      return [field, operator === "EQUALS" ? equals : operator, value];
    }),
    overlap: given.concurrent ? "allow" : "queue",
    timeLimitSeconds: given.maxCompletionTime || undefined,
    startDeadlineSeconds: epsilon && Math.max(1, meanLengthMs(epsilon) / 1_000),
    chronos: {
      ownerName: given.ownerName || undefined,
      reportsResult: given.async || undefined,
      dataProcessingJobType: given.dataProcessingJobType || undefined,
      executor: executor ? { command: executor, data } : undefined,
    },
  };
}

export function settingsOf(job: Job): Settings {
  return { ...derivedSettings(job), ...job.chronos?.sent };
}

/** Adds what `settingsOf` needs to answer with `given`: scripts compare them field by field. */
export function remembering(job: Job, given: Settings): Job {
  // A job that was not saved through this API must not get Chronos' rules from a round trip.
  if (job.chronos === undefined) return job;
  const derived = new Map(Object.entries(derivedSettings(job)));
  const different = Object.entries(given).filter(
    ([key, value]) => value !== undefined && !isSameJson(value, derived.get(key)),
  );
  const sent = different.length > 0 ? Object.fromEntries(different) : undefined;
  return { ...job, chronos: { ...job.chronos, sent } };
}

/** The list of jobs shows each file in both fields, and clients send that back. */
export function filesOf({ fetch, uris }: Settings): Settings["fetch"] {
  const fetched = new Set(fetch.map(({ uri }) => uri));
  const flags = { executable: false, cache: false, extract: true };
  return [...fetch, ...uris.filter((uri) => !fetched.has(uri)).map((uri) => ({ uri, ...flags }))];
}

function programOf({ command, shell, arguments: words, executor, container }: Settings) {
  if (executor) return { cmd: command || executor, args: [] };
  if (command === "") return { cmd: undefined, args: container ? words : [] };
  if (/^(https?|ftp):\/\//.test(command)) {
    const destPath = fileName(command.replace(/[?#].*/s, "")) || "command";
    const script = { uri: command, destPath, executable: true, extract: false };
    return { cmd: shellQuoted(`./${destPath}`), args: [], script };
  }
  if (shell) return { cmd: command, args: [] };
  // Outside Docker, Mesos takes the first argument for the program's name, so jobs repeat it.
  const isRepeated = container?.type !== "DOCKER" && fileName(words[0] ?? "") === fileName(command);
  return { cmd: undefined, args: [command, ...words.slice(isRepeated ? 1 : 0)] };
}

function fileName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

function derivedSettings(job: Job): Settings {
  const { name, cmd, args, retries, cpus, disk, mem, softError, highPriority, chronos = {} } = job;
  return {
    name,
    command: cmd ?? args[0] ?? "",
    shell: cmd !== undefined,
    executor: chronos.executor?.command ?? "",
    executorFlags: "",
    taskInfoData: chronos.executor?.data ?? "",
    retries,
    owner: job.owner ?? "",
    ownerName: chronos.ownerName ?? "",
    description: job.description ?? "",
    cpus,
    disk,
    mem,
    softError,
    dataProcessingJobType: chronos.dataProcessingJobType ?? false,
    fetch: job.fetch.map(({ destPath, ...rest }) => ({ ...rest, output_file: destPath })),
    uris: [],
    environmentVariables: Object.entries(job.env).flatMap(([name, value]) =>
      typeof value === "string" ? { name, value } : [],
    ),
    arguments: args.slice(1),
    highPriority,
    runAsUser: job.user ?? "root",
    concurrent: job.overlap === "allow",
    maxCompletionTime: Math.ceil(job.timeLimitSeconds ?? 0),
    container: shownContainer(job),
    constraints: job.constraints.map(([field = "", operator = "", value = ""]) => [
      field,
      operator.endsWith("LIKE") ? operator : "EQUALS",
      value,
    ]),
    epsilon: job.startDeadlineSeconds ? `PT${Math.ceil(job.startDeadlineSeconds)}S` : undefined,
    async: chronos.reportsResult,
  };
}
