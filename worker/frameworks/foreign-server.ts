/** What the APIs of Marathon and Chronos report about their server. */

import type { Operator } from "../sdk/operator.ts";

/** By the master's verbosity, from 0. */
export const LEVELS = ["info", "debug", "trace"] as const;

export async function loggersOf(operator: Operator): Promise<{ readonly ROOT: string }> {
  const answer = await operator.ask({ type: "GET_LOGGING_LEVEL" });
  return { ROOT: (LEVELS[answer.get_logging_level?.level ?? 0] ?? "trace").toUpperCase() };
}

/** The only server is the one that the caller has reached. */
export function leaderOf({ clusterUrl }: { readonly clusterUrl: string }) {
  const { protocol, hostname, port: given } = new URL(clusterUrl);
  const port = Number(given) || (protocol === "https:" ? 443 : 80);
  return { protocol, hostname, port, address: `${hostname}:${port}` };
}
