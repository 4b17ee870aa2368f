/** Shell sessions with their expected output, and a cluster with Slurm's commands for them. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newFolder, ROOT, rimrock, says, startAgent, startProcess, succeed } from "../harness.ts";

export type Variables = Readonly<Record<string, string>>;

export interface Session {
  readonly title: string;
  readonly commands: string;
  readonly output: string;
}

export const NODE = { cpus: 8, mem: 16_000 };

const PRELUDE = `run() { sbatch --parsable --wait "$@"; }
soon() { for _ in $(seq 400); do eval "$1" && return; sleep 0.2; done; echo "never: $1"; exit; }
`;

export function sessionsOf(kind: "shared" | "own"): readonly Session[] {
  const folder = join(ROOT, "test/e2e/slurm");
  const parts = readdirSync(folder)
    .filter((name) => name.startsWith(kind) && name.endsWith(".txt"))
    .flatMap((name) => readFileSync(join(folder, name), "utf8").split(/^== /m).slice(1));
  return parts.map((part) => {
    const [, title = "", commands = "", output = ""] =
      /^(.*?)\n(.*?)^----\n(.*)/ms.exec(part) ?? [];
    return { title, commands, output: output.trimEnd() };
  });
}

/** Runs it in a new directory, and returns both streams. */
export async function play(
  { commands }: Pick<Session, "commands">,
  env: Variables,
): Promise<string> {
  const script = `exec 2>&1\n${PRELUDE}${commands}`;
  const shell = startProcess("bash", ["-c", script], { cwd: newFolder(), env });
  await shell.ended;
  return shell.out.join("\n");
}

/** Adds the agents n0, n1, … to a cluster, and returns the variables with which a shell uses it. */
export async function joinSlurmNodes(
  url: string,
  count: number,
  attributes: readonly string[] = [],
): Promise<Variables> {
  const resources = `cpus:${NODE.cpus};mem:${NODE.mem}`;
  const agents = Array.from({ length: count }, (_, at) => {
    // Members of two gangs on this machine must not get the same port, even in two test files.
    const first = 23_000 + 600 * (Number(process.env.VITEST_POOL_ID ?? 0) % 8) + 200 * at;
    const ports = `ports:[${first}-${first + 199}]`;
    const labels = attributes[at] ? ["--attributes", attributes[at]] : [];
    const args = ["--hostname", `n${at}`, "--resources", `${resources};${ports}`, ...labels];
    return startAgent(url, newFolder(), args);
  });
  const variables = await installCommands(url);
  for (const agent of agents) await says(agent, /registered as/);
  return variables;
}

/** Returns the variables with which a shell uses the cluster. */
export async function installCommands(url: string): Promise<Variables> {
  const bin = newFolder();
  await succeed(rimrock(["slurm", "install", bin]));
  const cli = `#!/bin/sh\nexec '${process.execPath}' '${ROOT}agent/bin/rimrock.mjs' "$@"\n`;
  writeFileSync(join(bin, "rimrock"), cli, { mode: 0o755 });
  return { RIMROCK_MASTER: url, PATH: `${bin}:${process.env.PATH}` };
}
