/** A Caddyfile. Its sites say `http://`, so that no label makes Caddy order a certificate. */

import {
  type ProxyOptions,
  type ProxyProgram,
  prefixPattern,
  type Route,
  type VirtualHost,
  virtualHostsOf,
} from "./routes.ts";

/** Also keeps the file valid while it has no site. */
const GLOBAL = ["{", "\tauto_https off", "}"];

export const caddy: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const hosts = virtualHostsOf(routes);
    const sites = [
      ...routes.flatMap((route) =>
        route.port === undefined ? [] : site(`:${route.port}`, [{ path: "/", route }], options),
      ),
      ...hosts.flatMap(({ host, rules }) => site(`${host}:${options.httpPort}`, rules, options)),
    ];
    if (options.isFragment) return sites;
    // Otherwise Caddy answers requests for unknown hosts with 200.
    const unknown = hosts.length > 0 ? site(`:${options.httpPort}`, [], options) : [];
    return [...GLOBAL, ...sites, ...unknown];
  },
};

/** `route` keeps the order of the rules. Caddy's plain path matcher would ignore case. */
function site(address: string, rules: VirtualHost["rules"], { bind }: ProxyOptions): string[] {
  const paths = rules.filter(({ path }) => path !== "/");
  const handlers = [
    ...paths.flatMap(({ route }, index) => pass(`@path${index}`, route)),
    ...pass("*", rules.find(({ path }) => path === "/")?.route),
  ];
  return [
    "",
    `http://${address} {`,
    `\tbind ${bind.includes(":") ? `[${bind}]` : bind}`,
    ...paths.map(({ path }, index) => `\t@path${index} path_regexp ${prefixPattern(path)}`),
    "\troute {",
    ...handlers.map((line) => `\t\t${line}`),
    "\t}",
    "}",
  ];
}

function pass(matcher: string, route: Route | undefined): string[] {
  if (!route?.servers.length) return [`respond ${matcher} 503`];
  return [
    `reverse_proxy ${matcher} ${route.servers.join(" ")} {`,
    "\tlb_policy round_robin",
    "\tlb_try_duration 5s",
    "}",
  ];
}
