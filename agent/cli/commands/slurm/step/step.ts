/**
 * `srun` inside a job. It takes free CPUs and GPUs of the job, runs the first node's tasks itself,
 * and has a copy of itself run those of each other node. It needs neither the CLI nor a login.
 */

import { closeSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { ignoreErrors } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import { helpLines, type Line, VERSION } from "../arguments.ts";
import { QUEUE_DESCRIPTOR } from "../job-scripts.ts";
import { type Caller, type Job, jobOf, readCaller } from "./caller.ts";
import { hasStandardInput } from "./input.ts";
import type { Connect } from "./messages.ts";
import { ordersOf, type Step } from "./orders.ts";
import { say, writeFully } from "./output.ts";
import { Holdings, place, takeStepNumber } from "./placement.ts";
import { connectTo, SERVE, serveNode } from "./remote.ts";
import { endingOf, readLine, requestOf, STEP } from "./request.ts";
import { RunningStep } from "./running-step.ts";
import { NodeTasks } from "./tasks.ts";

/** What Node makes of bytes that are not UTF-8. */
const REPLACEMENT = "\uFFFD";

/** The arguments come from the script `srun` (`job-scripts.ts`). It never returns. */
export async function runStep([folder = "", queue, ...words]: readonly string[]): Promise<never> {
  // Otherwise Node opens its debugger, through which any user of the machine can run commands.
  process.on("SIGUSR1", () => undefined);
  let isQueued = queue === "queued";
  const admitNext = (): void => {
    if (isQueued) closeSync(QUEUE_DESCRIPTOR);
    isQueued = false;
  };
  try {
    const caller = readCaller(folder);
    if (caller.variables.TZ) process.env.TZ = caller.variables.TZ;
    process.exit(await (words[0] === SERVE ? serveNode(caller) : srun(caller, words, admitNext)));
  } catch (error) {
    say(`srun: error: ${error instanceof Error ? error.message : error}`);
    process.exit(1);
  }
}

async function srun(
  caller: Caller,
  words: readonly string[],
  admitNext: () => void,
): Promise<number> {
  const { folder, variables } = caller;
  const line = readLine(words, variables);
  const { given } = line;
  if (given.has("help") || given.has("version")) {
    const lines = given.has("help") ? helpLines("srun", "COMMAND [ARGUMENT...]", STEP) : [VERSION];
    writeFully(1, Buffer.from(`${lines.join("\n")}\n`));
    return 0;
  }
  const job = jobOf(caller);
  checkCommand(line, job);
  for (const [name, value] of Object.entries(variables))
    if (value.includes(REPLACEMENT))
      say(`srun: warning: the variable ${name} is not UTF-8, so the tasks get it changed`);
  const [request, ending] = [requestOf(line, job, variables), endingOf(line)];
  const directory = directoryOf(line, caller);
  const holdings = new Holdings(folder);
  process.on("exit", () => holdings.release());
  const shares = await place(request, { job, folder, holdings, admitNext });
  const step: Step = {
    ...{ line, caller, job, request, shares, directory },
    number: takeStepNumber(folder),
    size: shares.reduce((sum, { ranks }) => sum + ranks.length, 0),
    hasInput: hasStandardInput(),
  };
  const isFirstNode = (variables.RIMROCK_MEMBER_INDEX ?? "0") === "0";
  const local: Connect = (report) => {
    const tasks = new NodeTasks(caller, report);
    return (command) => tasks.handle(command);
  };
  const connections = shares.map(({ node }) =>
    node === 0 && isFirstNode ? local : connectTo(caller, node, job.nodes[node] ?? ""),
  );
  const ended = new RunningStep(step, ordersOf(step), ending).run(connections);
  // The job's wrapper signals the steps that it finds here, and they now have their handlers.
  holdings.take(`step.${process.pid}`);
  return await ended;
}

function checkCommand({ given, operands }: Line, job: Job): void {
  if (operands.length === 0) fail("no command given");
  if ((given.get("jobid") ?? job.id) !== job.id)
    fail(`--jobid cannot name another job inside job ${job.id}`);
  const broken = operands.find((word) => word.includes(REPLACEMENT));
  if (broken !== undefined) fail(`the argument '${broken}' is not UTF-8; pass it in a file`);
}

/** It keeps the symbolic links in the caller's path, which may be all that the nodes share. */
function directoryOf({ given }: Line, { variables: { PWD = "" } }: Caller): string {
  const isCurrent = PWD.startsWith("/") && ignoreErrors(() => realpathSync(PWD)) === process.cwd();
  const chosen = given.get("chdir") ?? ".";
  return resolve(isCurrent && !chosen.includes("..") ? PWD : process.cwd(), chosen);
}
