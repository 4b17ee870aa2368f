/** A cluster whose teams have queues. A command is the team's role and the task's seconds. */

import { onTestFinished } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";

export function machines(count: number, resources: string, name = "m") {
  const all = `${resources};mem:65536;ports:[31000-31099]`;
  return Object.fromEntries(Array.from({ length: count }, (_, at) => [`${name}${at}`, all]));
}

export async function teams(agents: Record<string, unknown>, ...setUp: string[]) {
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  cluster.tasks(({ command = "" }) => {
    const seconds = Number(/work \S+ (\d+)/.exec(command)?.[1]);
    return seconds ? { after: `${seconds}s` } : {};
  });
  await cluster.advance("2s");
  for (const command of setUp) await cluster.cli(command);
  const tasksOf = (role: string) =>
    cluster.ran().filter(({ command }) => command?.includes(`work ${role} `));
  const running = (role: string) => tasksOf(role).filter((it) => it.state === "running").length;
  return {
    cluster,
    tasksOf,
    running,
    counts: (...roles: string[]) => roles.map(running),
    killed: () => cluster.ran().filter(({ state }) => state === "killed").length,
    /** Tasks of 0 seconds never end. */
    queue: (role: string, seconds: number, fields = {}) =>
      cluster.operator.runs.create({
        role,
        command: `work ${role} ${seconds}`,
        cpus: 1,
        instances: 1_000,
        ...fields,
      }),
    serve: (role: string, instances: number) =>
      cluster.apply([
        { kind: "service", name: "web", role, command: `work ${role} 0`, cpus: 1, instances },
      ]),
    /** The mean number of running tasks of each role. */
    async means(seconds: number, ...roles: string[]) {
      const sums = roles.map(() => 0);
      for (let at = 0; at < 40; at++) {
        await cluster.advance(`${seconds / 40}s`);
        for (const [index, role] of roles.entries()) sums[index] += running(role) / 40;
      }
      return sums;
    },
  };
}
