/**
 * Builds the argv that the command shell execs. Every step is an exec, so only the command remains:
 *
 *   [nsenter → sh →] [setpriv → [setpriv →] [sh →]] [env →] [script: terminal.ts →] the command
 *
 * nsenter is used only for nested containers, and stays as the parent. setpriv is used only if the
 * user or privileges change. The command shell starts under setsid, so that a task's `kill 0`
 * cannot reach its supervisor. Containers with an image take another route: see `waiter.ts`,
 * or `root-change.ts` for a machine without an OCI runtime.
 */

import { basename } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { SYSTEM_PATH } from "../../system/programs.ts";
import type { Account } from "../../system/types.ts";
import type { ContainerSpec, LaunchError, ProcessLimit, RootFileSystem } from "../containerizer.ts";
import { needsLockedMemory } from "../devices/spec.ts";
import { findProgram, type HostTools } from "./host-tools.ts";
import type { Entry } from "./isolation.ts";
import { CONTAINER_MARK } from "./process-table.ts";
import { changeRoot, throughGate } from "./root-change.ts";
import { BECOME_SCRIPT, INSIDE_SCRIPT } from "./script.ts";
import { atTerminal } from "./terminal.ts";
import { hostGroupsOf } from "./users.ts";
import { type RuntimeCall, waiterArgv } from "./waiter.ts";

export interface CommandLine {
  /** NAME=value pairs that the shell exports before it execs `argv`. */
  readonly exported: readonly string[];
  readonly argv: readonly string[];
}

export interface CommandPlan {
  readonly spec: ContainerSpec;
  readonly account: Account | undefined;
  /** The default of HOME. With an image, the spec's environment has it already. */
  readonly home?: string;
  readonly entry: Entry;
  readonly tools: HostTools;
}

const SHELL_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;
// A shell computes, protects or obeys these, so exporting them would alter them or fail.
const SHELL_OWN = new RegExp(
  "^(?:IFS|OPTIND|OPTARG|PPID|E?UID|GROUPS|RANDOM|SECONDS|LINENO|HISTCMD|SHELLOPTS|SHLVL|DIRSTACK|" +
    "FUNCNAME|PS4|EPOCH\\w*|BASH\\w*|COMP_\\w+|_|RIMROCK_ENV_\\w+)$",
);

const INERT_NAME = /^(?:(?:MESOS|MARATHON|RIMROCK|PORT)_\w+|PORT(?:S|\d*)|HOST|TRACEPARENT)=/;

/** The kernel's limit for one argument or variable, including its NUL (MAX_ARG_STRLEN). */
const WORD_BYTES_MAX = 131_072;
/** The limit for all together: a quarter of the usual 8 MB stack. */
const WORDS_BYTES_MAX = 2 * 1_024 * 1_024;
const POINTER_BYTES = 8;

export function commandLine(plan: CommandPlan): Result<CommandLine, LaunchError> {
  const { spec, tools } = plan;
  const invalid = spec.command.value === "" ? EMPTY_COMMAND : invalidText(spec);
  if (invalid !== undefined) return err({ code: "COMMAND_INVALID", why: invalid });
  if (plan.entry.runtime !== undefined) return throughRuntime(plan, plan.entry.runtime);
  if (spec.root !== undefined) return commandInRoot(plan, spec.root);

  const home = plan.home !== undefined && { HOME: plan.home };
  const variables = Object.entries({
    ...home,
    ...spec.environment,
    [CONTAINER_MARK]: spec.containerId,
  });
  const shells = variables.filter(([name]) => SHELL_NAME.test(name) && !SHELL_OWN.test(name));
  // A shell cannot pass these on. As arguments of env(1) they are briefly visible to `ps`.
  const handed = variables.filter(([name]) => !SHELL_NAME.test(name) || SHELL_OWN.test(name));
  const argv = commandAtTerminal(plan);
  if (!argv.ok) return err({ code: "COMMAND_INVALID", why: argv.error });
  const command = throughEnv({ argv: argv.value, handed, tools });
  const exported = shells.map(([name, value]) => `${name}=${value}`);
  const inner = joinNamespaces(plan);
  const wrapped = [...inner, ...changePrivileges(plan)];
  // nsenter forks, so the child needs a new session too.
  const session = inner.length === 0 ? [] : [tools.setsid];
  const become = [String(exported.length), ...session, ...command];
  const line =
    wrapped.length === 0 || (inner.length === 0 && exported.every((each) => isInert(each, plan)))
      ? { exported, argv: [...wrapped, ...command] }
      : {
          exported: exported.map((variable, index) => `RIMROCK_ENV_${index}=${variable}`),
          argv: [...wrapped, tools.sh, "-c", BECOME_SCRIPT, "sh", ...become],
        };
  return isTooLong(line) ? err({ code: "SPAWN_FAILED", path: tools.sh, errno: "E2BIG" }) : ok(line);
}

/**
 * Whether privileged programs may see this NAME=value, because neither they, the loader nor the C
 * library obey it. Any other variable costs a shell that exports it after they have run.
 */
function isInert(variable: string, { account, home }: CommandPlan): boolean {
  // Modules of the C library read files in HOME, so only the agent's own is safe.
  if (account === undefined && home !== undefined && variable === `HOME=${home}`) return true;
  return variable === `PATH=${SYSTEM_PATH}` || INERT_NAME.test(variable);
}

/** The runtime finds the command and its environment in its configuration. */
function throughRuntime(plan: CommandPlan, call: RuntimeCall): Result<CommandLine, LaunchError> {
  const { command, environment } = plan.spec;
  const exported = Object.entries(environment).map((variable) => variable.join("="));
  if (isTooLong({ exported, argv: command.shell ? [command.value] : command.arguments }))
    return err({ code: "SPAWN_FAILED", path: call.argv[0] ?? "", errno: "E2BIG" });
  const runtime = [...outsideOwnProfile(plan), ...call.argv];
  const argv = [...joinNamespaces(plan), ...waiterArgv({ ...call, argv: runtime })];
  return ok({ exported: [`PATH=${SYSTEM_PATH}`], argv });
}

/**
 * AppArmor 4 has a profile for crun. With no_new_privs, crun would stack the container's profile on
 * that one, through which the machine's other profiles would still attach.
 */
function outsideOwnProfile({ spec: { root }, tools }: CommandPlan): readonly string[] {
  if (root?.appArmorProfile === undefined || root.runtime?.name !== "crun") return [];
  return [tools.setpriv ?? "setpriv", "--apparmor-profile=unconfined"];
}

/** The host's programs are unreachable after the root changes, so the last shell does the rest. */
function commandInRoot(plan: CommandPlan, root: RootFileSystem): Result<CommandLine, LaunchError> {
  const { spec, tools } = plan;
  const { command, containerId, terminal } = spec;
  const variables = Object.entries({ ...spec.environment, [CONTAINER_MARK]: containerId });
  const handed = variables.filter(([name]) => !SHELL_NAME.test(name));
  const exported = variables
    .filter(([name]) => SHELL_NAME.test(name))
    .map(([name, value], index) => `RIMROCK_ENV_${index}=${name}=${value}`);
  const [file, name = file, ...rest] = command.shell
    ? ["/bin/sh", "/bin/sh", "-c", command.value]
    : [command.value, ...command.arguments];
  const isOtherName = basename(name) !== basename(file);
  const shell = isOtherName || handed.length > 0 ? tools.bash : tools.sh;
  if (shell === undefined) {
    const what = isOtherName ? `arguments[0] '${name}'` : `the variable '${handed[0]?.[0]}'`;
    return err({
      code: "COMMAND_INVALID",
      why: `passing ${what} to the command needs bash; install bash on the agent's machine`,
    });
  }
  const argv = [...(isOtherName ? ["-a", name] : []), file, ...rest];
  const gate = throughGate(root, { become: [String(exported.length), ...argv], shell });
  const options = { tools, shellVariable: undefined };
  const ended = terminal === undefined ? ok(gate) : atTerminal(gate, terminal, options);
  if (!ended.ok) return err({ code: "COMMAND_INVALID", why: ended.error });
  const change = changeRoot(root, { containerId, tools });
  if (!change.ok) return change;
  const inner = joinNamespaces(plan);
  const wrapped = [...inner, ...change.value, ...changePrivileges(plan)];
  const session = inner.length === 0 ? [] : [tools.setsid];
  const last = throughEnv({ argv: ended.value, handed, tools });
  const line = { exported, argv: [...wrapped, ...session, ...last] };
  return isTooLong(line) ? err({ code: "SPAWN_FAILED", path: tools.sh, errno: "E2BIG" }) : ok(line);
}

function isTooLong({ exported, argv }: CommandLine): boolean {
  const bytes = [...exported, ...argv].map((word) => Buffer.byteLength(word) + 1);
  const sum = bytes.reduce((total, each) => total + each + POINTER_BYTES, 0);
  return sum > WORDS_BYTES_MAX || bytes.some((each) => each > WORD_BYTES_MAX);
}

export const EMPTY_COMMAND = "the command is empty; set command.value";

/** Why exec could not pass the command or its environment on, if so. */
export function invalidText({ command, environment }: ContainerSpec): string | undefined {
  const words = command.shell ? [command.value] : [command.value, ...command.arguments];
  const bad = words.find((text) => text.includes("\0"));
  if (bad !== undefined) return `'${bad.replaceAll("\0", "\\0")}' has a NUL byte`;
  // A variable's value may be a secret.
  const [holder] = Object.entries(environment).find(([, value]) => value.includes("\0")) ?? [];
  if (holder !== undefined) return `the variable '${holder}' has a NUL byte`;
  const name = Object.keys(environment).find((key) => key === "" || /[=\0]/.test(key));
  if (name !== undefined) return `'${name}' is not a valid environment variable name`;
  return undefined;
}

function commandArgv({ spec, tools }: CommandPlan): Result<readonly string[], string> {
  const { command } = spec;
  if (command.shell) return ok([tools.sh, "-c", command.value]);
  const [name = command.value, ...rest] = command.arguments;
  // sh and env(1) set argv[0] to the file's path, which is good enough if the base names match.
  // Another name (busybox as `ls`, `-sh`) needs bash.
  if (basename(name) === basename(command.value)) return ok([command.value, ...rest]);
  if (tools.bash !== undefined) {
    return ok([tools.bash, "-c", 'exec -a "$@"', "bash", name, command.value, ...rest]);
  }
  const why = `arguments[0] '${name}' differs from the file '${command.value}', which needs bash on the agent; install bash there`;
  return err(why);
}

function commandAtTerminal(plan: CommandPlan): Result<readonly string[], string> {
  const { spec, tools } = plan;
  const argv = commandArgv(plan);
  if (!argv.ok || spec.terminal === undefined) return argv;
  return atTerminal(argv.value, spec.terminal, { tools, shellVariable: spec.environment.SHELL });
}

function throughEnv(step: {
  argv: readonly string[];
  handed: readonly (readonly [string, string])[];
  tools: HostTools;
}): readonly string[] {
  const { argv, handed, tools } = step;
  const named = new Set(handed.map(([name]) => name));
  const shellLeaves =
    tools.shellKind === "BASH" ? ["SHLVL", "_"].filter((name) => !named.has(name)) : [];
  const options = shellLeaves.flatMap((name) => ["-u", name]);
  // Prefer env(1): a shell reports every failed exec as "not found", whatever the cause.
  const isSure = argv[0] === tools.sh;
  if (isSure && options.length === 0 && handed.length === 0) return argv;
  // env(1) would mistake a command that contains "=" for a variable.
  const guarded = argv[0]?.includes("=") ? [tools.sh, "-c", 'exec "$@"', "sh", ...argv] : argv;
  return [tools.env, ...options, ...handed.map(([name, value]) => `${name}=${value}`), ...guarded];
}

function joinNamespaces({ spec, entry, tools }: CommandPlan): readonly string[] {
  if (entry.space?.kind !== "JOINED") return [];
  return [...entry.space.enter, tools.sh, "-c", INSIDE_SCRIPT, "sh", spec.sandboxDirectory];
}

function changePrivileges({ spec, account, entry, tools }: CommandPlan): readonly string[] {
  const { seccompFilter, userNamespace } = entry;
  const profile = spec.root?.appArmorProfile;
  const privileges = [
    ...(entry.privileges ?? []),
    ...(profile === undefined ? [] : [`--apparmor-profile=${profile}`]),
  ];
  const setpriv = tools.setpriv ?? "setpriv";
  // A separate call, because setpriv(1) would load the filter before it changes the user. It runs
  // before the container's environment is set, which could prevent the load.
  const filter = seccompFilter === undefined ? [] : [setpriv, "--seccomp-filter", seccompFilter];
  // Become root of the user namespace. From here on, ids and capabilities are relative to it.
  const root = ["--setuid", "0", "--setgid", "0"];
  const users =
    userNamespace === undefined
      ? []
      : [tools.nsenter ?? "nsenter", `--user=${userNamespace}`, ...root];
  const ids = account ? [`--reuid=${account.userId}`, `--regid=${account.groupId}`] : [];
  const user = [...ids, ...groupsOption(account, spec.groupIds)];
  if (user.length === 0 && privileges.length === 0) return [...users, ...filter];
  return [...users, setpriv, ...user, ...privileges, ...filter];
}

function groupsOption(account: Account | undefined, more: readonly number[] = []): string[] {
  const own = account?.supplementaryGroupIds;
  if (more.length === 0 && own === undefined) return account ? ["--init-groups"] : [];
  const ids = [...new Set([...(own ?? hostGroupsOf(account)), ...more])];
  return [ids.length === 0 ? "--clear-groups" : `--groups=${ids.join(",")}`];
}

export function processLimitsOf(spec: ContainerSpec): readonly ProcessLimit[] {
  const limits = [...(spec.processLimits ?? [])];
  if (needsLockedMemory(spec.devices) && !limits.some(({ name }) => name === "memlock"))
    limits.push({ name: "memlock" });
  return limits;
}

/** A prlimit(1) command line without `--pid`. */
export function processLimits(spec: ContainerSpec): string | undefined {
  const limits = processLimitsOf(spec);
  if (limits.length === 0) return undefined;
  const options = limits.map(({ name, amounts }) => {
    const amount = amounts === undefined ? "unlimited" : `${amounts.soft}:${amounts.hard}`;
    return `--${name}=${amount}`;
  });
  return [findProgram("prlimit") ?? "prlimit", ...options].join(" ");
}
