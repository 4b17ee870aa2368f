/** Real agent processes, each in a work directory of its own. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { keepLog } from "../../support/evidence.ts";
import { killProcesses } from "../../support/processes.ts";

const made: string[] = [];
const started: AgentProcess[] = [];
let bundle: Promise<string> | undefined;

export function temporaryDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), "rimrock-agent-"));
  made.push(path);
  return path;
}

export interface AgentProcess {
  readonly child: ChildProcess;
  /** All of stderr so far. */
  log(): string;
  /** [exit code, signal] */
  readonly ended: Promise<[number | null, string | null]>;
}

/** The agent as one file. */
export async function agentBundle(): Promise<string> {
  bundle ??= bundleIntoCache();
  return join(await bundle, "rimrock-agent.mjs");
}

/**
 * `args`: without node and the script; `nodeArguments`: before the script; `env`: besides ours;
 * `through`: the program that starts it, with its arguments.
 */
export async function startAgent(
  args: readonly string[],
  {
    nodeArguments = [] as readonly string[],
    env = {} as Readonly<Record<string, string>>,
    through = [] as readonly string[],
  } = {},
): Promise<AgentProcess> {
  const node = [process.execPath, ...nodeArguments, await agentBundle(), ...args];
  const [program = "", ...words] = [...through, ...node];
  const child = spawn(program, words, {
    // With autogroup scheduling, each session gets an equal share of the CPUs. In vitest's
    // session, the agent would starve beside the detached processes of other tests.
    detached: true,
    stdio: ["pipe", "pipe", "pipe"],
    env: { ...process.env, ...env },
  });
  let text = "";
  child.stderr?.on("data", (chunk: Buffer) => {
    text += chunk.toString("utf8");
  });
  const ended = new Promise<[number | null, string | null]>((resolve) =>
    child.once("close", (code, signal) => resolve([code, signal])),
  );
  const agent: AgentProcess = { child, log: () => text, ended };
  keepLog(`rimrock-agent ${args.join(" ")}`, agent.log);
  started.push(agent);
  return agent;
}

/**
 * Stops the agents, then the processes that outlived them, then removes the folders. `release`
 * frees anything that holds the folders.
 */
export async function cleanUp(release: () => void = () => {}): Promise<void> {
  for (const { child, ended } of started.splice(0)) {
    if (child.exitCode === null && child.signalCode === null) child.kill("SIGKILL");
    await ended;
  }
  // Tasks outlive their agent; their supervisors have its folder in their arguments.
  killProcesses(made.map((folder) => `${folder}/`));
  release();
  for (const path of made.splice(0)) rmSync(path, { recursive: true, force: true });
}
