import { DIRECT_RUN_PREFIX } from "../../../../worker/api/built-ins.ts";
import {
  type Ability,
  containerAbilities,
  lackOf,
  limitsLacking,
} from "../../../../worker/protocol/agents/abilities.ts";
import { KNOWN } from "../../../../worker/protocol/known-messages.ts";
import {
  LAUNCHER_DEFAULT_MEM,
  RUN_DEFAULTS,
  type RunSettings,
  type RunTask,
} from "../../../../worker/protocol/runs/runs.ts";
import { AGENT_LIMITS_LABEL } from "../../../../worker/protocol/task-checks.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { gpuConstraints } from "../../../../worker/sdk/placement/gpus.ts";
import {
  commandInfo,
  containerInfo,
  nameOf,
  runVariables,
} from "../../../../worker/sdk/run-task.ts";
import { longLived } from "../../../../worker/sdk/scheduler/long-lived.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { type LocalContent, readFileFlags } from "../../../publish/files/local-files.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { parseEach } from "../../toolkit/command-line/parse.ts";
import { openSpareConnections } from "../../toolkit/connection/spare-connections.ts";
import {
  EXIT_INTERRUPTED,
  EXIT_NO_STATUS,
  EXIT_TIMEOUT,
  exitCodeOf,
} from "../../toolkit/exit-code.ts";
import { localContext } from "../../toolkit/local-context.ts";
import {
  deviceFields,
  imageOf,
  pairs,
  taskFlags,
  taskName,
  volumeOf,
} from "../../toolkit/tasks/run-command.ts";
import { runSecrets } from "../../toolkit/tasks/run-secrets.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { submitRun } from "../runs.ts";
import { gangFlags, gangSettings } from "./gang-flags.ts";
import { type RunPrinter, runPrinter } from "./printer.ts";
import { queueFlags, queueSettings } from "./queue-flags.ts";
import { runQueued, STOP_MS } from "./queued.ts";
import { FAILOVER_SECONDS, type InstanceEnd, RunFramework } from "./tasks.ts";

/** When to first explain a wait, and how often to repeat it. */
const FIRST_WAIT_MS = 2_000;
const NEXT_WAIT_MS = 10_000;
/** The longest delay that a timer supports. */
const TIMEOUT_MAX_MS = 24 * 86_400_000;
/** More instances go through the queue. */
const DIRECT_INSTANCES_MAX = 1_000;
/** Hex digits that distinguish the task ids of runs with the same name. */
const SUFFIX_LENGTH = 6;
/** Besides the event stream: for stdout, for stderr, and for two calls to the master at once. */
const CONNECTIONS = 4;

export const run = defineCommand({
  name: "run",
  summary: "Run a one-off command on the cluster and show its output",
  description: `A command after -- runs directly, without a shell. A single argument without -- runs in sh -c:

  rimrock run -- ls -l /tmp
  rimrock run 'echo hi; exit 3'

Ctrl-C and --timeout kill the tasks, and wait up to ${STOP_MS / 1_000} s for them to exit. A
second Ctrl-C stops waiting. With --detach, the run continues in the background and only its ID
is printed; use "rimrock runs" to follow it, or to start a group of tasks.

Each instance finds its number, from 1, in $RIMROCK_RUN_INSTANCE, and its line of --each in
$RIMROCK_RUN_PARAMETER. Blank lines and trailing spaces are dropped.

With --each, --parallel, --priority, --limit, --retries, --backoff, --max-failed, --unreachable,
--kill-grace, --spare, --no-requeue, --requeue-exit-code, --signal, --after, --network, --gang,
--pack, --spread, --forward, --output, -i, -t, files over 1 MB or more than 1,000 instances, the run
waits in the cluster's queue and appears in "rimrock runs list" even without --detach. It then
continues if this command dies, except with -i or -t.

With -i or -t, the command runs as in "rimrock exec", so its output is not kept in the logs.
With --forward, the command must listen on $PORT (and $PORT1, ...), because the cluster allocates
the ports of an agent's network. With --image or --network, the task has its own network, and
can listen on PORT itself. --output saves files as "rimrock runs get" does, even after a failure.

Each member of a gang gets $RIMROCK_MEMBER_INDEX (from 0), $RIMROCK_MEMBER_COUNT, and the
ADDRESS:PORT of all members in $RIMROCK_MEMBER_ADDRESSES. If one fails, all are stopped, and a
retry starts all again. With --launcher, the run ends with member 0 and has its exit code.

--file copies a file or folder into the task's sandbox, $MESOS_SANDBOX, which is the working
directory unless --workdir or the image sets another. "--file ." copies the current folder's
contents. In a folder, what git ignores is skipped. Files over 1 MB go through the cluster's image
store, up to 1 GB. --image and --volume need agents that run as root, or "rimrock start --docker".
With --json, each line of stdout is one event: STATE, OUTPUT and finally EXIT.

Exits with the command's exit code (with several instances, the first nonzero one), or with:

  124      --timeout or --limit expired
  125      the task stopped without an exit code, for example because it was rejected or lost
  128 + N  signal N killed the command
  130      you pressed Ctrl-C`,
  flags: {
    detach: { kind: "switch", short: "d", help: "run in the background, and print the run's ID" },
    interactive: { kind: "switch", short: "i", help: "pass standard input to the command" },
    tty: { kind: "switch", short: "t", help: "allocate a terminal; use -it for a shell" },
    forward: {
      kind: "texts",
      placeholder: "[LOCAL:]PORT",
      help: "forward a local port to the task while this command runs",
    },
    output: {
      kind: "texts",
      placeholder: "PATH",
      help: "download this file or folder of the sandbox at the end, replacing local files",
    },
    cpus: {
      kind: "number",
      placeholder: "N",
      help: "CPUs per task",
      minimum: 0.01,
      fallback: RUN_DEFAULTS.cpus,
    },
    mem: {
      kind: "size",
      placeholder: "SIZE",
      help: `memory per task, such as 512M; a plain number means MB (default ${RUN_DEFAULTS.mem}MB, or ${LAUNCHER_DEFAULT_MEM}MB with --launcher)`,
      minimum: 1,
    },
    disk: {
      kind: "size",
      placeholder: "SIZE",
      help: "disk space per task",
      minimum: 0,
      fallback: 0,
    },
    name: { kind: "text", placeholder: "NAME", help: "task name (default: the command's name)" },
    role: {
      kind: "text",
      placeholder: "TEAM",
      help: "team to run in (default: *, or your token's first team)",
    },
    ...taskFlags,
    workdir: { kind: "text", short: "w", placeholder: "DIR", help: "working directory" },
    ...queueFlags,
    ...gangFlags,
    "agent-attribute": {
      kind: "texts",
      placeholder: "NAME=VALUE",
      help: "run only on agents that have this attribute",
    },
    timeout: {
      kind: "duration",
      placeholder: "TIME",
      help: "kill the tasks after this time, such as 90s or 2h; a plain number means seconds",
      minimum: 1,
      maximum: TIMEOUT_MAX_MS,
    },
  },
  operands: { kind: "argv", placeholder: "COMMAND [ARGUMENT...]" },
  examples: [
    "rimrock run --cpus 0.5 --mem 64 -- sh -c 'echo hi; exit 3'",
    "rimrock run --instances 4 --env LEVEL=debug --file worker -- ./worker --once",
    "rimrock run --file . --output dist -- make dist",
    "rimrock run -it --gpus 1 --gpu-model a100 --mem 8G -- bash",
    "rimrock run --forward 8888 --mem 2G 'jupyter lab --port $PORT'",
    "rimrock run --image python:3 --file job.py --mem 512M --timeout 10m -- python job.py",
    "rimrock run --secret PGPASSWORD=db-password --secret-file key.pem=tls-key -- ./serve",
    "rimrock run --agent-attribute rack=r1 'hostname; nproc'",
    "rimrock run --each samples.txt --parallel 20 --retries 2 'align \"$RIMROCK_RUN_PARAMETER\"'",
    "rimrock run --gang 4 --per-agent 1 --cpus 8 --launcher -- mpirun ./solver",
    "rimrock run --detach --name backup --timeout 2h --file backup.sh -- ./backup.sh",
  ],
  run: async (values, context) => {
    const refuse = (problem: string) =>
      failUsage(`${problem}\nRun "rimrock run --help" for usage.`);
    const { cpus, disk, role, timeout, user, workdir } = values;
    const mem = values.mem ?? (values.launcher ? LAUNCHER_DEFAULT_MEM : RUN_DEFAULTS.mem);
    const { words, afterDashes } = context.operands;
    const attributes = new Map(orFail(pairs("agent-attribute", values["agent-attribute"]), refuse));
    const { interactive, tty, forward, output } = values;
    const attached = Object.entries({ interactive, tty, forward: forward[0], output: output[0] });
    const [attachedFlag] =
      attached.find(([, value]) => value !== undefined && value !== false) ?? [];
    if (values.detach && attachedFlag) {
      const later = { output: "runs get", forward: "port-forward" }[attachedFlag] ?? "exec";
      refuse(`--${attachedFlag} conflicts with --detach; use "rimrock ${later}" afterwards`);
    }
    let archive: LocalContent["archive"];
    const task: RunTask = {
      name: orFail(taskName(values.name), refuse),
      command: afterDashes ? words : (words[0] ?? ""),
      cpus,
      mem,
      disk,
      ...orFail(deviceFields(values), refuse),
      workdir,
      env: Object.fromEntries(orFail(pairs("env", values.env), refuse)),
      ...orFail(runSecrets(values), refuse),
      image: orFail(imageOf(values.image, values["image-secret"]), refuse),
      volumes: orFail(parseEach(values.volume, volumeOf), refuse),
      files: readFileFlags(values.file, "run", refuse, (large) => {
        archive = large;
      }),
    };
    checkInput(context, [values.each, ...values.file], {
      isPassed: interactive,
      isDetached: values.detach,
    });
    const gang = gangSettings(values);
    const { instances = 1, ...queue } = { ...(await queueSettings(values, context)), ...gang };
    const needsQueue =
      instances > DIRECT_INSTANCES_MAX || Object.values(queue).some((it) => it !== undefined);
    if (values.detach || needsQueue || attachedFlag || archive) {
      const definition = {
        ...task,
        role,
        user,
        instances,
        timeoutSeconds: timeout && timeout / 1_000,
        ...queue,
        attributes: Object.fromEntries(attributes),
      };
      const upload = () => uploadFiles(context, definition, archive);
      if (!values.detach)
        return runQueued(context, definition, { interactive, tty, forward, output, upload });
      await upload();
      return submitRun(context, definition);
    }
    const settings = { user, instances, attributes, timeoutMs: timeout };
    try {
      return await runAttached(context, task, { ...settings, role: role ?? RUN_DEFAULTS.role });
    } catch (error) {
      // The role is refused at the subscription, so nothing has started.
      const own = role === undefined ? await ownRole(context, error) : undefined;
      if (own === undefined) throw error;
      return await runAttached(context, task, { ...settings, role: own });
    }
  },
});

/** `paths` are the flags' files, one of which may be standard input. */
function checkInput(
  context: CommandContext,
  paths: readonly (string | undefined)[],
  { isPassed, isDetached }: { readonly isPassed: boolean; readonly isDetached: boolean },
): void {
  const isRead = paths.some((path = "") => /^-$|\/dev\/(?:stdin|fd\/0)\b/.test(path));
  if (isRead && isPassed)
    failUsage("--interactive conflicts with a flag that reads standard input");
  if (isRead || isPassed || !context.keyboard.isRedirected) return;
  const advice = isDetached ? "send the data with --file" : "add -i to pass it";
  warn(
    context,
    `standard input is not passed to the task; ${advice}, or silence this with </dev/null`,
  );
}

/** Files that do not fit into the definition go to the cluster's image store. */
async function uploadFiles(
  context: CommandContext,
  { role }: RunSettings,
  archive: LocalContent["archive"],
): Promise<void> {
  if (archive === undefined) return;
  const { publishFiles } = await import("../../../publish/build/publish.ts");
  await publishFiles(localContext(context), archive, { kind: "run", role });
}

const AGENTS_READ = 1_000;

interface AttachedSettings {
  readonly role: string;
  readonly user: string | undefined;
  readonly instances: number;
  readonly attributes: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
}

async function runAttached(
  context: CommandContext,
  task: RunTask,
  { role, user, instances, attributes, timeoutMs }: AttachedSettings,
): Promise<number> {
  const { cpus = RUN_DEFAULTS.cpus, mem = RUN_DEFAULTS.mem, disk = 0, gpus, devices } = task;
  const name = nameOf(task);
  const idSuffix = `-${crypto.randomUUID().slice(0, SUFFIX_LENGTH)}`;
  const [command, container] = [commandInfo(task, user), containerInfo(task)];
  const abilities = containerAbilities(container);
  openSpareConnections(context, CONNECTIONS);
  if (container !== undefined) await requireCapableAgent(context, abilities);
  const printer = runPrinter(context, { areMany: instances > 1, attributes, role });
  const framework = new RunFramework({
    master: context.master.url,
    transport: context.transport,
    framework: longLived({
      // An empty user means the agent's own.
      user: user ?? "",
      name: DIRECT_RUN_PREFIX + name,
      roles: [role],
      failover_timeout: FAILOVER_SECONDS,
      checkpoint: true,
      labels: { labels: [{ key: AGENT_LIMITS_LABEL, value: "true" }] },
    }),
    // The JSON output lists every state.
    skipsStarting: !context.json,
    instances: Array.from({ length: instances }, (_, at) => {
      const env = runVariables(task, { runId: name + idSuffix, number: at + 1 });
      // The instances share the files, which are large.
      const { environment } = commandInfo({ ...task, env, files: [] }, user);
      const own = instances === 1 ? name : `${name}-${at + 1}`;
      return { name: own, command: { ...command, environment }, container };
    }),
    idSuffix,
    demand: {
      wanted: { cpus, mem, disk, gpus, ...devices },
      attributes,
      abilities,
      gpuConstraints: gpuConstraints(task),
      deadlineMs: timeoutMs && Date.now() + timeoutMs,
    },
    listener: printer,
    readsEarly: instances === 1,
  });
  const code = await watched(framework, printer, { context, timeoutMs });
  printer.exit(code);
  return code;
}

/** Waiting is of no use if every agent is known to lack what the task needs. */
async function requireCapableAgent(
  { operator }: CommandContext,
  abilities: readonly Ability[],
): Promise<void> {
  const asked = { state: ["live", "away"], fields: ["lacks"], limit: AGENTS_READ } as const;
  // Mesos and older releases cannot say. The launch then reports what is wrong.
  const found = await operator.records.search("agents", asked).catch(() => undefined);
  if (found === undefined || found.count === 0 || found.count > found.agents.length) return;
  const phrases = found.agents.map(({ lacks = [] }) => lackOf(limitsLacking(lacks), abilities));
  if (phrases.includes(undefined)) return;
  fail(
    `no agent can run the task: the cluster has ${formatCount(found.count, "agent")} ${[...new Set(phrases)].join(", or ")}`,
  );
}

/** The first role of the caller's token, if `error` says that it may not use the default one. */
async function ownRole({ operator }: CommandContext, error: unknown): Promise<string | undefined> {
  if (!SchedulerError.is(error, "REFUSED") || !error.message.includes(KNOWN.notAuthorized))
    return undefined;
  // A master of Mesos has no such call. The refusal is the error to report then.
  const { roles = [] } = await operator.whoami().catch(() => ({ roles: [] }));
  return roles.find((role) => role !== RUN_DEFAULTS.role && !role.endsWith("/%"));
}

/** Runs to the end, explains waits, and stops on Ctrl-C or at the time limit. */
async function watched(
  framework: RunFramework,
  printer: RunPrinter,
  options: { readonly context: CommandContext; readonly timeoutMs: number | undefined },
): Promise<number> {
  const { context, timeoutMs } = options;
  let stoppedWith: number | undefined;
  let stopTimer: NodeJS.Timeout | undefined;
  const leave = (why: string): void => {
    printer.note(`${why}: the master will kill the remaining tasks`);
    void framework.leaveNow();
  };
  const stop = (code: number): void => {
    stoppedWith = code;
    framework.stop();
    // An unreachable agent or master would never report that the tasks ended.
    stopTimer = setTimeout(() => leave("exiting, because the tasks did not stop in time"), STOP_MS);
  };
  const offInterrupt = context.onInterrupt(() => {
    if (stoppedWith !== undefined || framework.isOver) {
      stoppedWith ??= EXIT_INTERRUPTED;
      return leave("exiting without waiting");
    }
    printer.note("killing the tasks; press Ctrl-C again to exit without waiting");
    stop(EXIT_INTERRUPTED);
  });
  context.onReaderGone(() => {
    // The remaining output may be endless, and has no reader.
    stoppedWith ??= EXIT_INTERRUPTED;
    void framework.leaveNow();
  });
  const explain = (): void => {
    if (stoppedWith === undefined) printer.waiting(framework.waiting);
    waitTimer = setTimeout(explain, NEXT_WAIT_MS);
  };
  let waitTimer = setTimeout(explain, FIRST_WAIT_MS);
  const timeUp = (): void => {
    // Once all tasks have ended, the remaining steps have their own timeouts.
    if (stoppedWith !== undefined || framework.isOver) return;
    printer.note(`timed out after ${Number(timeoutMs) / 1_000} s; killing the tasks`);
    stop(EXIT_TIMEOUT);
  };
  const timeoutTimer = timeoutMs === undefined ? undefined : setTimeout(timeUp, timeoutMs);
  try {
    const ends = await framework.run();
    return stoppedWith ?? firstFailure(ends);
  } finally {
    offInterrupt();
    clearTimeout(waitTimer);
    clearTimeout(timeoutTimer);
    clearTimeout(stopTimer);
  }
}

function firstFailure(ends: readonly InstanceEnd[]): number {
  const codes = ends.map(({ status }) => (status ? exitCodeOf(status) : EXIT_NO_STATUS));
  return codes.find((code) => code !== 0) ?? 0;
}
