/** The forwarding headers that a generated proxy removes, by the router's rules. */

import type { ProxyOptions } from "./routes.ts";

/** A list, because nginx cannot remove headers by a pattern. */
const REMOVED = [
  ..."host port prefix protocol scheme server ssl uri user email client-cert"
    .split(" ")
    .map((name) => `x-forwarded-${name}`),
  ..."forwarded forwarded-for x-forwarded x-original-forwarded-for x-scheme".split(" "),
  ..."proxy-authorization x-real-ip cf-connecting-ip fastly-client-ip".split(" "),
  ..."client-ip true-client-ip x-client-ip x-cluster-client-ip".split(" "),
  // CGI and its heirs read an underscore as a hyphen.
  ...["forwarded-for", "forwarded-host", "forwarded-proto", "real-ip"].flatMap((name) => {
    const joined = name.replace("-", "_");
    return [`x_${name}`, `x-${joined}`, `x_${joined}`];
  }),
];

export interface Forwarding {
  /** The networks whose X-Forwarded-For and X-Forwarded-Proto count. */
  readonly proxies: readonly string[];
  /** Those that `--trusted-proxy` names. */
  readonly named: readonly string[];
  /** The headers that pass only from `named`. */
  readonly kept: readonly string[];
  readonly removed: readonly string[];
}

export function forwardingOf({ trust }: ProxyOptions): Forwarding {
  const { proxies: named = [], headers: kept = [] } = trust ?? {};
  const proxies = [...new Set(["127.0.0.0/8", "::1", ...named])];
  return { proxies, named, kept, removed: REMOVED.filter((name) => !kept.includes(name)) };
}
