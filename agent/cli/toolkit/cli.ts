/**
 * Turns a command line into an exit code. All access to the process goes through `host`. An error
 * is one line: what happened, where, and what to do next.
 */

import { version } from "../../../package.json";
import { SchedulerError, type SchedulerErrorCode } from "../../../worker/sdk/error.ts";
import { defined } from "../../../worker/std/assert.ts";
import { adviseOn, expandAliases } from "./aliases.ts";
import type { Command, CommandContext, Terminal } from "./command.ts";
import { CommandExit, type Environment, EXIT_FAILED, EXIT_USAGE } from "./command.ts";
import { helpAbout } from "./help.ts";
import { parseCommandLine } from "./parse.ts";
import { printable, warn } from "./print.ts";
import { safeTerminal } from "./safe-terminal.ts";
import { type ChosenTarget, chooseTarget, connect, withTrace } from "./target.ts";

export interface CliHost {
  readonly terminal: Terminal;
  readonly keyboard: CommandContext["keyboard"];
  readonly environment: Environment;
  transport: CommandContext["openTransport"];
  onInterrupt: CommandContext["onInterrupt"];
  onReaderGone: CommandContext["onReaderGone"];
}

export async function runCli(
  argv: readonly string[],
  commands: readonly Command[],
  host: CliHost,
): Promise<number> {
  const { environment } = host;
  const terminal = safeTerminal(host.terminal);
  const names = commands.map(({ name }) => name);
  const line = parseCommandLine(expandAliases(argv, names), commands, environment);
  if (!line.ok) {
    const { command } = line.error;
    const message = (command ? undefined : adviseOn(argv, names)) ?? line.error.message;
    const more = command === undefined ? "rimrock help" : `rimrock ${command.name} --help`;
    terminal.err(`rimrock: ${message}\nRun "${more}" for usage.\n`);
    return EXIT_USAGE;
  }
  if (line.value.kind === "VERSION") {
    terminal.out(`rimrock ${version}\n`);
    return 0;
  }
  if (line.value.kind === "HELP") {
    terminal.out(defined(helpAbout(line.value.topic, commands), "the parser found the topic"));
    return 0;
  }
  const { command, values, operands, json, master, globals } = line.value;
  let context: CommandContext | undefined;
  try {
    const { target, source, contextName }: ChosenTarget = command.isLocal
      ? { target: { url: master.url }, source: master.source }
      : chooseTarget({ master, globals, environment });
    const reached = {
      ...connect(withTrace(target, environment), host.transport),
      master: { url: target.url, source },
      contextName,
    };
    context = {
      ...host,
      ...reached,
      terminal,
      openTransport: host.transport,
      commands,
      operands,
      json,
      globals,
    };
    return await command.run(values, context);
  } catch (error) {
    if (error instanceof CommandExit) {
      // A failure may quote names that tasks chose.
      warn({ terminal }, error.exitCode === EXIT_FAILED ? printable(error.message) : error.message);
      return error.exitCode;
    }
    const login = SchedulerError.is(error, "UNAUTHENTICATED") && context?.contextName;
    const advice = login
      ? ` (The credentials came from the saved context "${login}". Run "rimrock login URL" again, or "rimrock logout".)`
      : "";
    terminal.err(`${errorLine(error)}${advice}\n`);
    // Print a stack trace for bugs, but not for expected failures.
    const isBug =
      error instanceof TypeError || (error instanceof Error && error.name === "AssertionError");
    if (isBug) terminal.err(`${error.stack}\n`);
    return EXIT_FAILED;
  }
}

/** The next step for each code. The error's message says what happened and where. */
const HINTS: { readonly [C in SchedulerErrorCode]: string } = {
  INVALID_CALL: "",
  UNAUTHENTICATED: 'this cluster requires authentication; log in with "rimrock login URL"',
  FORBIDDEN: "ask a cluster administrator for permission",
  NOT_SUBSCRIBED: "",
  FRAMEWORK_UNKNOWN: "the framework may have been removed; run the command again",
  REFUSED: "",
  FAILED_OVER: "another scheduler connected with the same framework ID and replaced this one",
  FRAMEWORK_REMOVED:
    "an administrator removed the framework, or it was disconnected for too long; run the command again",
  NOT_FOUND: "check that --master is the URL of a Rimrock or Mesos cluster",
  UNSUPPORTED: "the server does not support this request; check --master and the cluster's version",
  UNAVAILABLE: "check that the cluster is running, or start a local one with: rimrock start",
  HEARTBEAT_LOST: "check whether the master, or a proxy in front of it, has stopped responding",
  STREAM_ENDED: "check whether a proxy in front of the master closes long-running responses",
  PROTOCOL: "check that --master is the URL of a Rimrock or Mesos cluster",
  ABORTED: "",
};

/** Translates the API calls named in the master's advice into commands. */
const COMMANDS: readonly (readonly [advice: RegExp, command: string])[] = [
  [/'(rimrock [a-z ]+)' \([A-Z_]+\)/g, "$1"],
  [/\bset '(force|anyway)'/g, "use --$1"],
  [
    /\broll it back, or force the change/g,
    "roll it back with rimrock service cancel, or use --force",
  ],
  [/\bGET_QUOTA\b/g, "rimrock quota list"],
  [/\bUPDATE_QUOTA\b/g, "rimrock quota set"],
  [/\bGET_AGENTS\b/g, "rimrock agent list"],
  [/\bGET_MAINTENANCE_STATUS\b/g, "rimrock maintenance status"],
  [/\bUPDATE_MAINTENANCE_SCHEDULE\b/g, "rimrock maintenance schedule"],
  [/\bSTOP_MAINTENANCE\b/g, "rimrock maintenance stop"],
];

/** Has no trailing newline. */
export function errorLine(error: unknown): string {
  const message = (error instanceof Error ? error.message : String(error)).trim();
  const oneLine = message.replaceAll(/\s*\n\s*/g, " ");
  if (!SchedulerError.is(error)) return `rimrock: ${oneLine}`;
  const refusal = refusalIn(error);
  if (refusal !== undefined) return `rimrock: ${refusal}`;
  const hint = hintFor(error);
  const request = error.status === 500 && error.requestId ? ` (request ID ${error.requestId})` : "";
  return `rimrock: ${oneLine}${hint && `: ${hint}`}${request}`;
}

/** The master's own message, if it sent one. A bare 404 may come from any server. */
function refusalIn({ status = 0, serverMessage = "" }: SchedulerError): string | undefined {
  if (status < 400 || status >= 500) return undefined;
  const sentence = serverMessage.replaceAll(/\s*\n\s*/g, " ");
  const isNothing = sentence === "" || sentence.startsWith("There is nothing at ");
  if (isNothing || status === 401 || (status !== 400 && !isSentence(sentence))) return undefined;
  return COMMANDS.reduce((text, [advice, command]) => text.replace(advice, command), sentence);
}

/** Masters answer with a sentence; other servers send a page or a few words. */
function isSentence(text: string): boolean {
  return /^['A-Z][^<]*[.?]$/.test(text);
}

/** A master that answers with a sentence is running and gives its own advice. */
function hintFor(error: SchedulerError): string {
  const { code, status, message, url = "", serverMessage: said = "" } = error;
  const missing = status === 404 || status === 501 ? url : "";
  const isOurs =
    /\/(kill-task|policy|priorities|audit|why|what-if|whoami|tokens|credentials|clusters|issuers)\b/.test(
      missing,
    );
  if (missing.includes("/drain-agent"))
    return "this master cannot move services off an agent before draining it; use --now to kill the agent's tasks immediately";
  if (isOurs)
    return "Apache Mesos does not support this request, and an older Rimrock may not either";
  if (code === "REFUSED" && message.includes("Not authorized")) {
    return 'list your roles with "rimrock whoami", and choose one with "rimrock run --role ROLE"';
  }
  if (status === 429 || message.startsWith("cannot get a token")) return "";
  const mayAdvise = code === "UNAVAILABLE" || code === "UNAUTHENTICATED";
  return mayAdvise && status !== undefined && isSentence(said) ? "" : HINTS[code];
}
