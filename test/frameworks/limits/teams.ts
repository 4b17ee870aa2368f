/** A cluster with two tenants, `greedy` and `modest`. */

import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { type Holdings, shareOf, type TotalName } from "../../../worker/api/totals.ts";
import { defined } from "../../../worker/std/assert.ts";
import { type ClusterOptions, startCluster } from "../support/cluster.ts";

export async function startTeams(options: ClusterOptions = {}) {
  const states = new Map<BuiltInName, unknown>();
  const cluster = await startCluster({
    agents: 0,
    secure: true,
    observeFramework: (name) => (state) => () => void states.set(name, state),
    ...options,
  });
  const teamOf = async (principal: string) => {
    const roles = ["*", `${principal}/%`];
    const token = await cluster.token({ kind: "framework", principal, roles });
    const send = (method: string, path: string, body?: unknown) =>
      cluster.request(method, path, body, { token });
    return Object.assign(send, { token });
  };
  return {
    cluster,
    greedy: await teamOf("greedy"),
    modest: await teamOf("modest"),
    state: <State>(name: BuiltInName) =>
      defined(states.get(name), `${name} has taken a step`) as State,
  };
}

/** Counts all but `left` of greedy's share as used. Really storing that much would take minutes. */
export function fill(holdings: Holdings, name: TotalName, left = 0): void {
  const tally = holdings.tally(name);
  tally.add("greedy", shareOf(name, tally.heldByOthers("greedy")) - tally.of("greedy") - left);
}

export function times<T>(length: number, make: (at: number) => T): T[] {
  return Array.from({ length }, (_, at) => make(at));
}
