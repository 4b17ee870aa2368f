/** A local control plane with paper agents in processes of their own, and what it consumes. */
import { readFileSync } from "node:fs";
import {
  endEverything,
  rimrock,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
  until,
} from "../../e2e/harness.ts";

const PARTS = ["control-plane", "front-door"] as const;
type Part = (typeof PARTS)[number];

/** Linux counts a process's times in hundredths of a second. */
const TICK_MS = 10;

export interface ScaleCluster extends TestCluster {
  /** Resolves when all have registered. `flags` are those of `npm run paper-agents`. */
  addAgents(count: number, flags?: readonly string[]): Promise<PaperAgents>;
  /** Of one process so far, or else of workerd and the front door together. */
  cpuMs(part?: Part): number;
  residentMb(part?: Part): number;
}

export interface PaperAgents extends TestProcess {
  readonly registrationMs: number;
}

/** `root`: the checkout of the control plane. The agents are always this checkout's. */
export async function withScaleCluster<T>(
  root: string | undefined,
  use: (cluster: ScaleCluster) => Promise<T>,
): Promise<T> {
  try {
    // The first command bundles the sources.
    await succeed(rimrock(["--version"], { root }));
    const cluster = await startCluster({ agents: 0, root });
    cluster.child.stderr?.pipe(process.stderr);
    const total = (file: string, amountIn: (text: string) => number) => (part?: Part) =>
      (part ? [part] : PARTS)
        .map((name) => amountIn(readFileSync(`/proc/${cluster.pidOf(name)}/${file}`, "latin1")))
        .reduce((sum, amount) => sum + amount);
    return await use({
      ...cluster,
      addAgents: (count, flags = []) =>
        startAgents([`--master=${cluster.url}`, `--agents=${count}`, ...flags]),
      cpuMs: total("stat", cpuMsIn),
      residentMb: total("status", (text) => Number(/VmRSS:\s*(\d+)/.exec(text)?.[1]) / 1_024),
    });
  } finally {
    await endEverything();
  }
}

export async function startAgents(flags: readonly string[]): Promise<PaperAgents> {
  const line = ["test/support/run.mjs", "bench/paper-agents", ...flags];
  const agents = startProcess(process.execPath, line);
  const tookMs = await until(() => /registered in (\d+)/.exec(agents.out.join())?.[1], {
    what: () => `the agents have registered: ${agents.err}`,
    unless: () => agents.child.exitCode !== null,
    withinMs: 300_000,
  });
  return { ...agents, registrationMs: Number(tookMs) };
}

export function cpuMsIn(stat: string): number {
  const [user, system] = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(11);
  return (Number(user) + Number(system)) * TICK_MS;
}
