/**
 * Turns a command line into an exit code. All access to the process goes through `host`. An error
 * is one line: what happened, where, and what to do next.
 */

import { version } from "../../../../package.json";
import type { ClockOptions } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { OptionError } from "../../../../worker/sdk/operation.ts";
import { defined } from "../../../../worker/std/assert.ts";
import type { Command, CommandContext, Terminal } from "../command.ts";
import { CommandExit, type Environment, EXIT_FAILED, EXIT_USAGE } from "../command.ts";
import { type ChosenTarget, chooseTarget, connect, withTrace } from "../connection/target.ts";
import { errorLine, withFlagNames } from "../terminal/error-line.ts";
import { printable, warn } from "../terminal/print.ts";
import { safeTerminal } from "../terminal/safe-terminal.ts";
import { adviseOn, expandAliases } from "./aliases.ts";
import { helpAbout } from "./help.ts";
import { parseCommandLine } from "./parse.ts";

export interface CliHost {
  readonly terminal: Terminal;
  readonly keyboard: CommandContext["keyboard"];
  readonly environment: Environment;
  transport: CommandContext["openTransport"];
  /** Commands take their time from `operator.clock`. Default: the real time. */
  readonly timing?: ClockOptions;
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
      ...connect(withTrace(target, environment), host.transport, host.timing),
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
    if (error instanceof OptionError) {
      warn({ terminal }, error.message);
      return EXIT_USAGE;
    }
    const login = SchedulerError.is(error, "UNAUTHENTICATED") && context?.contextName;
    const advice = login
      ? ` (The credentials came from the saved context "${login}". Run "rimrock login URL" again, or "rimrock logout".)`
      : "";
    terminal.err(`${withFlagNames(errorLine(error), Object.keys(command.flags))}${advice}\n`);
    // Print a stack trace for bugs, but not for expected failures.
    const isBug =
      error instanceof TypeError || (error instanceof Error && error.name === "AssertionError");
    if (isBug) terminal.err(`${error.stack}\n`);
    return EXIT_FAILED;
  }
}
