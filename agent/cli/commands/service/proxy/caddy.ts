/** A Caddyfile. Its sites say `http://`, so that no label makes Caddy order a certificate. */

import type { ProxyOptions, ProxyProgram, Route } from "./routes.ts";

/** Also keeps the file valid while it has no site. */
const GLOBAL = ["{", "\tauto_https off", "}"];

export const caddy: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const sites = routes.flatMap((route) => site(route, options));
    if (options.isFragment) return sites;
    // Otherwise Caddy answers requests for unknown hosts with 200.
    const unknown = site({ port: options.httpPort, hosts: [], servers: [] }, options);
    return [...GLOBAL, ...sites, ...(routes.some(({ hosts }) => hosts.length > 0) ? unknown : [])];
  },
};

function site(
  { port, hosts, servers }: Omit<Route, "name" | "mode">,
  { bind, httpPort }: ProxyOptions,
): string[] {
  const addresses = hosts.map((host) => `http://${host}:${httpPort}`);
  if (port !== undefined) addresses.push(`http://:${port}`);
  const pass = [
    `\treverse_proxy ${servers.join(" ")} {`,
    "\t\tlb_policy round_robin",
    "\t\tlb_try_duration 5s",
    "\t}",
  ];
  return [
    "",
    `${addresses.join(", ")} {`,
    `\tbind ${bind.includes(":") ? `[${bind}]` : bind}`,
    ...(servers.length === 0 ? ["\trespond 503"] : pass),
    "}",
  ];
}
