/** The `rimrock` command without a process: no terminal, no variables and no saved logins. */

import type { ClockOptions } from "../../worker/sdk/clock.ts";
import type { Transport } from "../../worker/sdk/transport.ts";
import { agentCommands } from "../cli/commands/agent/agent.ts";
import { removalCommands } from "../cli/commands/agent/removal.ts";
import { apply } from "../cli/commands/apply.ts";
import { claimCommands } from "../cli/commands/claim.ts";
import { frameworkCommands } from "../cli/commands/framework.ts";
import { jobCommands } from "../cli/commands/job/index.ts";
import { maintenanceCommands } from "../cli/commands/maintenance.ts";
import { roleCommands } from "../cli/commands/role.ts";
import { runsCommands } from "../cli/commands/runs/index.ts";
import { secretCommands } from "../cli/commands/secret.ts";
import { serviceCommands } from "../cli/commands/service/index.ts";
import { status } from "../cli/commands/status.ts";
import { taskCommands } from "../cli/commands/task/task.ts";
import { teamCommands } from "../cli/commands/team.ts";
import { volumeCommands } from "../cli/commands/volume.ts";
import { whyCommands } from "../cli/commands/why.ts";
import { type Command, EXIT_USAGE } from "../cli/toolkit/command.ts";
import { runCli } from "../cli/toolkit/command-line/cli.ts";

/** These start programs, or change the agent's own files. */
const LEFT_OUT = ["service proxy", "agent upgrade"];

const COMMANDS = [
  apply,
  ...serviceCommands,
  ...jobCommands,
  ...runsCommands,
  ...volumeCommands,
  ...secretCommands,
  ...teamCommands,
  ...roleCommands,
  ...claimCommands,
  ...agentCommands,
  ...removalCommands,
  ...maintenanceCommands,
  ...taskCommands,
  ...frameworkCommands,
  ...whyCommands,
  status,
].filter(({ name }) => !LEFT_OUT.includes(name));

interface Surroundings {
  readonly master: string;
  readonly transport: Transport;
  readonly timing: ClockOptions;
  readonly input: string;
  readonly commands?: readonly Command[];
}

interface Outcome {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export async function runInProcess(
  argv: readonly string[],
  { master, transport, timing, input, commands = COMMANDS }: Surroundings,
): Promise<Outcome> {
  const nouns = [...new Set(commands.map(({ name }) => name.replace(/ .*/, "")))];
  if (!nouns.includes(argv[0] ?? "") || LEFT_OUT.includes(argv.slice(0, 2).join(" "))) {
    const stderr = `A test can run these commands: ${nouns.join(", ")} (except ${LEFT_OUT.join(" and ")}).`;
    return { exitCode: EXIT_USAGE, stdout: "", stderr };
  }
  const [out, err]: [Buffer[], Buffer[]] = [[], []];
  const noListener = () => (): void => {};
  const exitCode = await runCli(argv, commands, {
    terminal: {
      colour: false,
      out: (text) => void out.push(Buffer.from(text)),
      err: (text) => void err.push(Buffer.from(text)),
    },
    keyboard: {
      isTerminal: false,
      size: () => undefined,
      onResize: noListener,
      raw: noListener,
      async *bytes() {
        yield Buffer.from(input);
      },
    },
    environment: { RIMROCK_MASTER: master },
    transport: () => transport,
    timing,
    onInterrupt: noListener,
    onReaderGone: () => {},
  });
  return { exitCode, stdout: Buffer.concat(out).toString(), stderr: Buffer.concat(err).toString() };
}
