import { expect } from "vitest";
import { openShell } from "../api/shell.ts";
import type { TestAgent } from "../support/agent.ts";
import type { ClusterOptions } from "../support/cluster.ts";

export const CLOUD = {
  name: "cloud",
  max: 4,
  resources: "cpus:8;mem:16384;disk:100000;ports:[31000-32000]",
  discardOutput: true,
};

/**
 * A cluster without fixed agents. `requests` has each REQUEST of the built-in frameworks, and
 * `announced` each of their events. Machines start and stop only during `serve`.
 */
export async function openFleets(fleets: readonly object[], options: ClusterOptions = {}) {
  const [requests, announced] = [[], []];
  const shell = await openShell({
    agents: 0,
    ...options,
    observeFramework: (name) => (_state, stamped) => (outcome) => {
      for (const { call, authors, announcement } of outcome.effects) {
        if (announcement) announced.push(announcement.type);
        if (call?.type === "REQUEST")
          requests.push({ name, atMs: stamped.nowMs, authors, ...call.request.rimrock });
      }
    },
  });
  const { cluster } = shell;
  /** What the provider lists, by name. */
  const machines = new Map<string, TestAgent>();
  async function send(method: string, path: string, body?: unknown) {
    const response = await cluster.request(method, path, body);
    expect(response.status, response.text).toBeLessThan(300);
    return response.json;
  }
  const sync = (specs = fleets) =>
    send("POST", "/fleets/sync", {
      fleets: specs.map((it) => ({ ...it, listed: [...machines.keys()] })),
    });
  /** Acts as the runner of the first fleet. */
  async function serve(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left -= 10) {
      const { start, stop } = await sync();
      for (const { name: hostname, attributes } of start) {
        const { resources } = fleets[0];
        machines.set(hostname, await cluster.addAgent({ hostname, resources, attributes }));
      }
      for (const { name } of stop) machines.delete(name);
      await cluster.advance(10_000);
    }
  }
  if (fleets.length > 0) await sync(fleets.map((it) => ({ ...it, min: 0 })));
  return {
    ...shell,
    ...{ requests, announced, machines, send, sync, serve },
    submit: (fields: object) => send("POST", "/runs", { command: "work", cpus: 1, ...fields }),
    demandOf: (name: string) => requests.findLast((it) => it.name === name)?.demand ?? [],
  };
}
