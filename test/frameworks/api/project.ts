/** A group `/shop` on a cluster in memory. Tasks run until a test ends them. */
import { expect } from "vitest";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import { openShell } from "./shell.ts";

export const machine = (hostname, cpus = 8, more = {}) => ({
  hostname,
  resources: `cpus:${cpus};mem:4096;disk:9000;ports:[31000-31099]`,
  lacks: [],
  networks: [{ name: "rimrock-private", maps_ports: true }],
  ...more,
});

export async function openProject(agents = [machine("a"), machine("b")], options = {}) {
  let lastState: unknown;
  const shell = await openShell({
    ...options,
    agents,
    observeFramework: (name) => (state) => () => {
      if (name !== "services") return;
      lastState = state;
      expect(brokenInvariant(state)).toBeUndefined();
    },
  });
  const { cluster } = shell;
  const launched = [];
  const { onLaunch } = cluster;
  const commandOf = (task) => task.info.command.value;
  cluster.onLaunch = (task) => {
    launched.push(commandOf(task));
    onLaunch(task);
  };
  const task = (cmd) => cluster.tasks().find((it) => commandOf(it) === cmd);
  return {
    ...shell,
    launched,
    state: () => lastState,
    task,
    running: () => cluster.tasks().map(commandOf).sort(),
    hosts: () => [...new Set(cluster.tasks().map(({ agent }) => agent.hostname))],
    get: (name) => shell.services.get(`/shop/${name}`),
    volumes: async () => (await (await cluster.fetch(`${cluster.url}/volumes`)).json()).volumes,
    cli: (line) => shell.start(line).end(),
    async apply(...apps) {
      const result = await shell.deploy({ id: "/shop", apps }, "-y");
      expect(result.code, result.err).toBe(0);
      await cluster.advance(5_000);
      return result.out;
    },
    async end(cmd, state = "TASK_FINISHED") {
      task(cmd).end(state, "Command exited");
      await cluster.advance(5_000);
    },
  };
}
