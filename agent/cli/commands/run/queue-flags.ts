/** The flags of `rimrock run` that only the cluster's queue can honor. */

import { buffer } from "node:stream/consumers";
import {
  type Dependency,
  dependencyOutcomes,
  PRIORITY_MAX,
  RUN_INSTANCES_MAX,
  RUN_PARAMETER_BYTES,
  RUN_PARAMETERS_BYTES,
  RUN_RETRIES_MAX,
  type RunSettings,
  type Warning,
} from "../../../../worker/protocol/runs/runs.ts";
import type { Network } from "../../../../worker/protocol/services/task-fields.ts";
import {
  TASK_SIGNALS,
  taskSignalOf,
  WARNING_SECONDS,
} from "../../../../worker/protocol/tasks/signals.ts";
import { formatBytes, formatNumber } from "../../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { decodeText, readTextFile } from "../../../options/text-files.ts";
import {
  type CommandContext,
  type Flags,
  type FlagValues,
  failUsage,
} from "../../toolkit/command.ts";
import { idOf } from "../runs/status.ts";

export const queueFlags = {
  instances: {
    kind: "integer",
    placeholder: "N",
    help: `number of copies of the task to run, up to ${formatNumber(RUN_INSTANCES_MAX)} (default: 1)`,
    minimum: 1,
    maximum: RUN_INSTANCES_MAX,
  },
  array: { kind: "text", placeholder: "N", help: "the same as --instances; also accepts 1-N" },
  each: {
    kind: "text",
    placeholder: "FILE",
    help: 'run one instance for each line of FILE ("-" for standard input)',
  },
  parallel: {
    kind: "integer",
    placeholder: "N",
    help: "run at most N instances at the same time",
    minimum: 1,
    maximum: RUN_INSTANCES_MAX,
  },
  priority: {
    kind: "integer",
    placeholder: "N",
    help: "start before the team's runs with a lower priority (default: 0)",
    minimum: -PRIORITY_MAX,
    maximum: PRIORITY_MAX,
  },
  limit: {
    kind: "duration",
    placeholder: "TIME",
    help: "time limit of each attempt, from its start; allows backfill",
    minimum: 1,
  },
  retries: {
    kind: "integer",
    placeholder: "N",
    help: "start a failed instance again up to N times (default: 0)",
    minimum: 0,
    maximum: RUN_RETRIES_MAX,
  },
  backoff: {
    kind: "duration",
    placeholder: "TIME",
    help: "delay before the first retry; doubles each time (default: 10s)",
    minimum: 0,
  },
  "max-failed": {
    kind: "integer",
    placeholder: "N",
    help: "cancel the remaining instances when more than N have failed",
    minimum: 0,
    maximum: RUN_INSTANCES_MAX,
  },
  unreachable: {
    kind: "duration",
    placeholder: "TIME",
    help: "start elsewhere if the agent is unreachable this long (default: 2m with --retries)",
    minimum: 0,
  },
  "kill-grace": {
    kind: "duration",
    placeholder: "TIME",
    help: "time from SIGTERM to SIGKILL when a task is stopped (default: 3s)",
    minimum: 0,
  },
  spare: {
    kind: "switch",
    help: "if no CPU is free, start on CPUs that other tasks hold but do not use",
  },
  "no-requeue": {
    kind: "switch",
    help: "start an instance again only by --retries, and never after a preemption",
  },
  "requeue-exit-code": {
    kind: "integer",
    placeholder: "N",
    help: "queue an attempt that exits with N again, without using a retry",
    minimum: 1,
    maximum: 255,
  },
  signal: {
    kind: "text",
    placeholder: "NAME[@SECONDS]",
    help: `send this signal so long before --limit (default: ${WARNING_SECONDS}), and when preempted`,
  },
  after: {
    kind: "texts",
    placeholder: "RUN[:OUTCOME]",
    help: "start after this run ends with success (default), failure or any",
  },
  network: {
    kind: "texts",
    placeholder: "NAME",
    help: "join a container network: bridge, rimrock-private[:PROJECT], or a CNI network (default: host)",
  },
} as const satisfies Flags;

/** A field is undefined unless its flag was given. */
export async function queueSettings(
  values: FlagValues<typeof queueFlags>,
  context: CommandContext,
): Promise<RunSettings> {
  if (values["no-requeue"] && values["requeue-exit-code"] !== undefined)
    failUsage("--requeue-exit-code conflicts with --no-requeue; use only one");
  const signal = values.signal === undefined ? undefined : warningOf(values.signal);
  const after: Dependency[] = [];
  for (const { run, outcome } of values.after.map(dependencyOf))
    after.push({ run: await idOf(context, run), outcome });
  return {
    ...(await batchSettings(values, context)),
    networks: values.network.length === 0 ? undefined : values.network.map(networkOf),
    requeueExitCode: values["requeue-exit-code"],
    signal,
    after: after.length === 0 ? undefined : after,
  };
}

/** The settings that jobs have too. */
export async function batchSettings(
  values: Omit<FlagValues<typeof queueFlags>, "network" | "requeue-exit-code" | "signal" | "after">,
  context: CommandContext,
): Promise<RunSettings> {
  const { array, parallel, priority, limit, retries } = values;
  const counting = (["instances", "array", "each"] as const).filter(
    (it) => values[it] !== undefined,
  );
  if (counting.length > 1)
    failUsage(
      `--${counting[0]} and --${counting[1]} both set the number of instances; use only one`,
    );
  const each = values.each === undefined ? undefined : await readParameters(values.each, context);
  return {
    instances: each?.length ?? (array === undefined ? values.instances : arrayLength(array)),
    each,
    parallel,
    priority,
    retries,
    ...attemptSettings(values),
    maxFailedInstances: values["max-failed"],
    timeLimitSeconds: limit && limit / 1_000,
    requeue: values["no-requeue"] ? false : undefined,
    spare: values.spare || undefined,
  };
}

export function attemptSettings(
  values: Pick<FlagValues<typeof queueFlags>, "backoff" | "unreachable" | "kill-grace">,
): Pick<RunSettings, "backoff" | "unreachableSeconds" | "taskKillGracePeriodSeconds"> {
  const { backoff, unreachable, "kill-grace": grace } = values;
  return {
    backoff: backoff === undefined ? undefined : { seconds: backoff / 1_000 },
    unreachableSeconds: unreachable && unreachable / 1_000,
    taskKillGracePeriodSeconds: grace && grace / 1_000,
  };
}

function warningOf(text: string): Warning {
  const [, given = "", seconds] = /^([^@]*)(?:@(\d+)s?)?$/.exec(text) ?? [];
  const name = taskSignalOf(given);
  if (name) return { name, seconds: seconds === undefined ? undefined : Number(seconds) };
  return failUsage(
    `--signal must be NAME or NAME@SECONDS, such as USR1@90, not "${text}". The names are ${TASK_SIGNALS.join(", ")}`,
  );
}

function dependencyOf(text: string): Dependency {
  const [run, given = "success"] = text.split(/:(.*)/);
  const outcome = dependencyOutcomes.find((it) => it === given);
  if (run && outcome) return { run, outcome };
  return failUsage(`--after must be RUN, RUN:success, RUN:failure or RUN:any, not "${text}"`);
}

function networkOf(text: string): Network {
  const [name, project] = text.split(/:(.*)/);
  if (project !== undefined) return { mode: "container", name, project };
  if (name === "host") return { mode: "host" };
  return name === "bridge" ? { mode: "container/bridge" } : { mode: "container", name };
}

function arrayLength(text: string): number {
  const length = Number(/^(?:1-)?(\d+)$/.exec(text)?.[1]);
  if (length >= 1 && length <= RUN_INSTANCES_MAX) return length;
  return failUsage(
    `--array must be N or 1-N, with N from 1 to ${formatNumber(RUN_INSTANCES_MAX)}, not "${text}". ` +
      "Instances are numbered from 1; for other values, use --each FILE",
  );
}

async function readParameters(path: string, context: CommandContext): Promise<readonly string[]> {
  const text =
    path === "-" ? ok(decodeText(await buffer(context.keyboard.bytes()))) : readTextFile(path);
  const parameters = text.ok ? parametersIn(text.value) : text;
  return parameters.ok ? parameters.value : failUsage(`--each ${path}: ${parameters.error}`);
}

/** Drops blank lines and trailing spaces, which nobody sees. A trailing tab may end a column. */
export function parametersIn(text: string): Result<readonly string[], string> {
  const parameters: string[] = [];
  let bytes = 0;
  // Files that were concatenated have a byte-order mark each, and DOS ends one with Ctrl-Z.
  const lines = (text.endsWith("\x1a") ? text.slice(0, -1) : text).split(/\r*\n|\r/);
  for (const [at, written] of lines.entries()) {
    const line = written.replace(/^\ufeff+|(?<! ) +$/g, "");
    if (line.trim() === "") continue;
    if (/[\0\ufffd]/.test(line))
      return err(
        `line ${at + 1} is not valid UTF-8 text; save the file as UTF-8, with one parameter per line`,
      );
    const length = Buffer.byteLength(line);
    if (length > RUN_PARAMETER_BYTES)
      return err(`line ${at + 1} exceeds the limit of ${formatBytes(RUN_PARAMETER_BYTES)}`);
    bytes += length;
    parameters.push(line);
  }
  if (parameters.length === 0) return err("the file is empty; write one parameter per line");
  if (parameters.length <= RUN_INSTANCES_MAX && bytes <= RUN_PARAMETERS_BYTES)
    return ok(parameters);
  const has = `${formatNumber(parameters.length)} lines and ${formatBytes(bytes)}`;
  const most = `${formatNumber(RUN_INSTANCES_MAX)} lines and ${formatBytes(RUN_PARAMETERS_BYTES)}`;
  return err(`the file has ${has}, but a run takes at most ${most}; split it into several runs`);
}
