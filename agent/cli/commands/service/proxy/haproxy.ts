/** The configuration of HAProxy 2.6 or newer. */

import { isWildcard } from "../../../../../worker/protocol/services/hosts.ts";
import {
  HEADER_KILOBYTES,
  IDLE_TIMEOUT,
  type ProxyOptions,
  type ProxyProgram,
  type Route,
  virtualHostsOf,
  wildcardPattern,
} from "./routes.ts";

const GLOBAL = [
  "global",
  "  maxconn 4096",
  "  hard-stop-after 1h",
  `  tune.bufsize ${HEADER_KILOBYTES * 1024}`,
  "  tune.http.maxhdr 1000",
];

const DEFAULTS = [
  "",
  "defaults",
  "  balance roundrobin",
  "  retries 3",
  "  option redispatch 1",
  "  timeout connect 3s",
  "  timeout http-request 60s",
  `  timeout client ${IDLE_TIMEOUT}`,
  `  timeout server ${IDLE_TIMEOUT}`,
];

/** A reload would otherwise close an idle connection just as its client sends a request. */
const HTTP_FRONTEND = ["  option forwardfor", "  option idle-close-on-response"];

export const haproxy: ProxyProgram = {
  passesTcp: true,
  lines: (routes, options) => [
    ...(options.isFragment ? [] : GLOBAL),
    ...DEFAULTS,
    // HAProxy refuses to run without a listener, and would keep serving the last service.
    ...(routes.length === 0
      ? ["", "frontend idle", `  bind abns@rimrock-${options.httpPort}`]
      : []),
    ...virtualHosts(routes, options),
    ...routes.flatMap((route) => [...frontend(route, options), ...backend(route)]),
  ],
};

function virtualHosts(routes: readonly Route[], { bind, httpPort }: ProxyOptions): string[] {
  const hosts = virtualHostsOf(routes);
  const hasWildcards = hosts.some(({ host }) => isWildcard(host));
  const rules = hosts.flatMap(({ host, rules }) => {
    const pattern = isWildcard(host) ? `-m reg '${wildcardPattern(host)}'` : host;
    const condition = `if { req.hdr(host),field(1,:) -i ${pattern} }`;
    const uses = rules.map(({ path, route }) => {
      const below = path === "/" ? "" : ` { path_beg ${path} }`;
      return `  use_backend ${route.name} ${condition}${below}`;
    });
    // The host's other paths must not fall to a wildcard, whose service may have another role.
    const isPartial = hasWildcards && rules.at(-1)?.path !== "/";
    return isPartial ? [...uses, `  use_backend unrouted ${condition}`] : uses;
  });
  if (rules.length === 0) return [];
  return [
    "",
    "frontend virtual_hosts",
    `  bind ${bind}:${httpPort}`,
    "  mode http",
    ...HTTP_FRONTEND,
    ...rules,
    ...(hasWildcards ? ["", "backend unrouted", "  mode http"] : []),
  ];
}

function frontend({ name, mode, port }: Route, { bind }: ProxyOptions): string[] {
  if (port === undefined) return [];
  return [
    "",
    `frontend ${name}_in`,
    `  bind ${bind}:${port}`,
    `  mode ${mode}`,
    ...(mode === "http" ? HTTP_FRONTEND : []),
    `  default_backend ${name}`,
  ];
}

/** HAProxy's own check notices a dead machine long before the master does. */
function backend({ name, mode, servers }: Route): string[] {
  const lines = servers.map((server) => `  server ${server.replace(/\W/g, "_")} ${server} check`);
  return ["", `backend ${name}`, `  mode ${mode}`, ...lines];
}
