/** The flags that describe a job. What they leave out gets the cluster's defaults. */

import { artifactOf } from "../../../../worker/protocol/files/task-files.ts";
import {
  type JobDefinition,
  missedPolicies,
  overlapPolicies,
  parentRules,
  scheduleOf,
} from "../../../../worker/protocol/jobs/job.ts";
import { type LocalContent, readFileFlags } from "../../../publish/files/local-files.ts";
import {
  type CommandContext,
  type Flags,
  type FlagValues,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { parseEach } from "../../toolkit/command-line/parse.ts";
import { localContext } from "../../toolkit/local-context.ts";
import {
  deviceFields,
  imageOf,
  pairs,
  taskFlags,
  volumeOf,
} from "../../toolkit/tasks/run-command.ts";
import { runSecrets } from "../../toolkit/tasks/run-secrets.ts";
import { attemptSettings, batchSettings, queueFlags } from "../run/queue-flags.ts";

type Fields = Omit<JobDefinition, "name">;

function duration(help: string) {
  return { kind: "duration", placeholder: "TIME", minimum: 1, help } as const;
}

function choice(choices: readonly string[], help: string) {
  return { kind: "text", placeholder: "RULE", choices, help } as const;
}

export const zoneFlag = {
  zone: { kind: "text", placeholder: "ZONE", help: "time zone, like Europe/Paris (default: UTC)" },
} as const satisfies Flags;

/** Also for the jobs of a crontab. */
export const settingFlags = {
  cpus: { kind: "number", placeholder: "N", help: "CPU cores per run", minimum: 0.01 },
  mem: { kind: "size", placeholder: "SIZE", help: "memory per run, such as 512M", minimum: 1 },
  disk: { kind: "size", placeholder: "SIZE", help: "disk space per run", minimum: 0 },
  role: { kind: "text", placeholder: "TEAM", help: "team whose resources and quota the job uses" },
  ...taskFlags,
  agent: { kind: "text", placeholder: "HOST", help: "run only on the agent with this hostname" },
  "agent-attribute": {
    kind: "texts",
    placeholder: "NAME=VALUE",
    help: "run only on agents with this attribute",
  },
  missed: choice(missedPolicies, "which missed runs to catch up"),
  overlap: choice(overlapPolicies, "what to do if the previous run is still active"),
  retries: {
    kind: "integer",
    placeholder: "N",
    help: "number of retries after a failure",
    minimum: 0,
  },
  backoff: queueFlags.backoff,
  unreachable: {
    ...queueFlags.unreachable,
    help: "start elsewhere if the agent is unreachable this long (default: wait)",
  },
  "kill-grace": queueFlags["kill-grace"],
  "time-limit": duration("kill an attempt that runs longer than this; allows backfill"),
  limit: duration("the same as --time-limit"),
  "start-deadline": duration("skip a run that cannot start within this time"),
} as const satisfies Flags;

export const definitionFlags = {
  schedule: { kind: "text", placeholder: "WHEN", help: "cron expression or ISO 8601 interval" },
  ...zoneFlag,
  after: { kind: "texts", placeholder: "JOB", help: "run after this job has succeeded" },
  when: choice(parentRules, "which --after jobs must succeed"),
  hours: { kind: "text", placeholder: "HH:MM-HH:MM", help: "start only within these hours" },
  command: { kind: "text", placeholder: "LINE", help: "shell command line, instead of -- COMMAND" },
  cmd: { kind: "text", placeholder: "LINE", help: "the same as --command" },
  param: {
    kind: "texts",
    short: "p",
    placeholder: "K[=DEFAULT]",
    help: "declare a parameter, which job run -p can set",
  },
  description: { kind: "text", placeholder: "TEXT", help: "description of the job" },
  instances: { ...queueFlags.instances, help: "number of copies of the task in each run" },
  each: queueFlags.each,
  parallel: queueFlags.parallel,
  priority: queueFlags.priority,
  "max-failed": queueFlags["max-failed"],
  spare: queueFlags.spare,
  "no-requeue": queueFlags["no-requeue"],
  pack: { kind: "switch", help: "fill the busiest agents first, so that whole agents stay free" },
  ...settingFlags,
} as const satisfies Flags;

/** `name` stands for the job in messages. */
type Saving = { readonly name: string; readonly plan: boolean | undefined };

export async function definitionOf(
  values: FlagValues<typeof definitionFlags> & Saving,
  context: CommandContext,
): Promise<Fields> {
  const { schedule, zone, after, hours, command, cmd, description } = values;
  if (command !== undefined && cmd !== undefined) failUsage("use --command or --cmd, not both");
  if (zone !== undefined && (schedule ?? hours) === undefined)
    failUsage("--zone needs --schedule or --hours");
  if (values.when && after.length === 0) failUsage("--when needs --after");
  const [from, to] = hours?.split(/-(.*)/) ?? [];
  const parameters = values.param.map((text) => text.split(/=(.*)/s));
  const queued = await batchSettings({ ...values, array: undefined }, context);
  const { instances, each, parallel, priority, requeue, spare, maxFailedInstances } = queued;
  return {
    instances: each ? undefined : instances,
    each,
    parallel,
    priority,
    requeue,
    spare,
    maxFailedInstances,
    placement: values.pack ? "pack" : undefined,
    description,
    cmd: command ?? cmd,
    schedule: schedule === undefined ? undefined : { ...scheduleOf(schedule), zone },
    parents: after.length > 0 ? after.flatMap((names) => names.split(",")) : undefined,
    when: parentRules.find((rule) => rule === values.when),
    allowedHours: hours === undefined ? undefined : { from, to, zone },
    parameters: Object.fromEntries(parameters.map(([name, value]) => [name, { default: value }])),
    ...(await settingsOf(values, context)),
  };
}

/** Uploads the files that do not fit into a definition, except for a plan. */
export async function settingsOf(
  values: FlagValues<typeof settingFlags> & Saving,
  context: CommandContext,
): Promise<Fields> {
  const { cpus, mem, disk, role, user, agent, retries, limit } = values;
  if (limit !== undefined && values["time-limit"] !== undefined)
    failUsage("--limit and --time-limit are the same setting; use only one");
  const seconds = (ms: number | undefined) => ms && ms / 1_000;
  const places = [
    ...(agent === undefined ? [] : [["hostname", agent]]),
    ...orFail(pairs("agent-attribute", values["agent-attribute"]), failUsage),
  ];
  let archive: LocalContent["archive"];
  const files = readFileFlags(values.file, "job", failUsage, (large) => {
    archive = large;
  });
  const settings = {
    cpus,
    mem,
    disk,
    ...orFail(deviceFields(values), failUsage),
    role,
    user,
    ...surroundingsOf(values),
    fetch: files.map(artifactOf),
    constraints: places.map(([field, value]) => [field, "IS", value]),
    missed: missedPolicies.find((policy) => policy === values.missed),
    overlap: overlapPolicies.find((policy) => policy === values.overlap),
    retries,
    ...attemptSettings(values),
    timeLimitSeconds: seconds(limit ?? values["time-limit"]),
    startDeadlineSeconds: seconds(values["start-deadline"]),
  } satisfies Fields;
  if (archive) {
    const { publishFiles } = await import("../../../publish/build/publish.ts");
    await publishFiles(localContext(context), archive, {
      kind: "job",
      role,
      name: values.name,
      plan: values.plan,
    });
  }
  return settings;
}

function surroundingsOf(values: FlagValues<typeof taskFlags>): Fields {
  const { secrets = {}, secretFiles = {}, imageSecret } = orFail(runSecrets(values), failUsage);
  const sources: Record<string, { source: string }> = {};
  const refer = (source: string) => {
    const secret = `secret${Object.keys(sources).length}`;
    sources[secret] = { source };
    return { secret };
  };
  const image = orFail(imageOf(values.image, imageSecret), failUsage);
  const docker = image
    ? { image, ...(imageSecret && { pullConfig: refer(imageSecret) }) }
    : undefined;
  const volumes = [
    ...orFail(parseEach(values.volume, volumeOf), failUsage),
    ...Object.entries(secretFiles).map(([containerPath, source]) => ({
      containerPath,
      ...refer(source),
    })),
  ];
  return {
    env: Object.fromEntries([
      ...orFail(pairs("env", values.env), failUsage),
      ...Object.entries(secrets).map(([name, source]) => [name, refer(source)]),
    ]),
    secrets: sources,
    container: docker || volumes.length > 0 ? { type: "MESOS", docker, volumes } : undefined,
  };
}
