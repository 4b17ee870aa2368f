/** A Caddyfile. Its sites say `http://` by default, so that Caddy orders no certificate. */

import {
  DOT_SEGMENT,
  HEALTH_HOST,
  HEALTH_PATH,
  LOOP_HOPS,
  VIA_NAME,
} from "../../../../../worker/protocol/services/http-rules.ts";
import { forwardingOf } from "./forwarding.ts";
import {
  LOOPBACK_HOPS,
  type ProxyOptions,
  type ProxyProgram,
  prefixPattern,
  type Route,
  type VirtualHost,
  virtualHostsOf,
} from "./routes.ts";

const HEALTH = [
  "@health {",
  `\tpath ${HEALTH_PATH}`,
  `\tvars_regexp {http.request.hostport} ${HEALTH_HOST.source}`,
  "}",
  "respond @health 200",
];

export const caddy: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const hosts = virtualHostsOf(routes);
    const sites = [
      ...routes.flatMap((route) =>
        route.port === undefined
          ? []
          : site(`http://:${route.port}`, [{ path: "/", route }], options),
      ),
      ...hosts.flatMap(({ host, rules }) => site(addressOf(host, options), rules, options)),
    ];
    if (options.isFragment) return sites;
    // Otherwise Caddy answers requests for unknown hosts with 200.
    const unknown = hosts.length > 0 ? site(`http://:${options.httpPort}`, [], options) : [];
    // The global block also keeps the file valid while it has no site.
    const global = options.hasHttps ? `http_port ${options.httpPort}` : "auto_https off";
    return ["{", `\t${global}`, "}", ...sites, ...unknown];
  },
};

/** A wildcard would need access to DNS, and for a local name Caddy would install a CA. */
function addressOf(host: string, { hasHttps, httpPort }: ProxyOptions): string {
  return hasHttps && !/^\*|(?:^|\.)(?:localhost|local|internal|arpa|\d+)$/.test(host)
    ? `https://${host}`
    : `http://${host}:${httpPort}`;
}

/** `route` keeps the order of the rules. Caddy's plain path matcher would ignore case. */
function site(address: string, rules: VirtualHost["rules"], options: ProxyOptions): string[] {
  const { bind } = options;
  const { proxies, named, kept, removed } = forwardingOf(options);
  const paths = rules.filter(({ path }) => path !== "/");
  const handlers = [
    ...(rules.length === 0 ? HEALTH : []),
    "respond @loop 508",
    // HTTP/2 would get past the routes and these rules.
    "request_header @h2 -upgrade",
    ...removed.map((name) => `request_header -${name}`),
    ...kept.map((name) => `request_header @unnamed -${name}`),
    ...paths.flatMap(({ route }, index) => [
      `route @path${index} {`,
      ...["respond @climbs 400", ...pass(route, proxies)].map((line) => `\t${line}`),
      "}",
    ]),
    ...pass(rules.find(({ path }) => path === "/")?.route, proxies),
  ];
  return [
    "",
    `${address} {`,
    `\tbind ${bind.includes(":") ? `[${bind}]` : bind}`,
    ...paths.map((rule, index) => `\t@path${index} path_regexp ${prefixPattern(rule)}`),
    `\t@climbs vars_regexp {http.request.uri} \`(?i)${DOT_SEGMENT.source}\``,
    "\t@h2 header_regexp Upgrade (?i)h2",
    `\t@loop vars_regexp {http.request.header.Via} ^([^,]*,){${LOOP_HOPS - 1}}`,
    ...(kept.length > 0 ? [`\t@unnamed not remote_ip ${named.join(" ")}`] : []),
    "\troute {",
    ...handlers.map((line) => `\t\t${line}`),
    "\t}",
    "}",
  ];
}

function pass(route: Route | undefined, proxies: readonly string[]): string[] {
  if (!route?.servers.length) return ["respond * 503"];
  return [
    `reverse_proxy * ${route.servers.join(" ")} {`,
    "\tlb_policy round_robin",
    "\tlb_try_duration 5s",
    `\ttrusted_proxies ${proxies.join(" ")}`,
    // Caddy has appended its peer, which vouches for the last entry that is not loopback.
    `\theader_up X-Forwarded-For "^.*?([^, ]+)(?:, *127[.][0-9.]+){0,${LOOPBACK_HOPS}}(,[^,]+)$" "$1$2"`,
    `\theader_up +Via "1.1 ${VIA_NAME}"`,
    "}",
  ];
}
