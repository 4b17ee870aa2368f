import { expect } from "vitest";
import { openShell } from "../api/shell.ts";
import type { ClusterOptions } from "../support/cluster.ts";

export const CLOUD = { name: "cloud", max: 4, resources: "cpus:8;mem:16384;disk:100000" };

/** `requests` has each REQUEST of the built-in frameworks. No runner obeys the master's orders. */
export async function openFleets(options: ClusterOptions = {}) {
  const requests = [];
  const shell = await openShell({
    agents: 0,
    ...options,
    observeFramework: (name) => (_state, stamped) => (outcome) => {
      for (const { call, authors } of outcome.effects)
        if (call?.type === "REQUEST")
          requests.push({ name, atMs: stamped.nowMs, authors, ...call.request.rimrock });
    },
  });
  const { cluster } = shell;
  async function send(method: string, path: string, body?: unknown) {
    const response = await cluster.request(method, path, body);
    expect(response.status, response.text).toBeLessThan(300);
    return response.json;
  }
  return {
    ...shell,
    requests,
    send,
    async sync(...fleets: object[]) {
      for (const spec of fleets)
        cluster.plane.state.tables.fleet.put({ seq: 9999, name: spec.name, spec });
    },
    submit: (fields: object) => send("POST", "/runs", { command: "work", cpus: 1, ...fields }),
    demandOf: (name: string) => requests.findLast((it) => it.name === name)?.demand ?? [],
  };
}
