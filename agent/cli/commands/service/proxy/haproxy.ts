/** The configuration of HAProxy 2.6 or newer. */

import { isWildcard } from "../../../../../worker/protocol/services/hosts.ts";
import {
  DOT_SEGMENT,
  HEALTH_HOST,
  HEALTH_PATH,
  LOOP_HOPS,
  VIA_NAME,
} from "../../../../../worker/protocol/services/http-rules.ts";
import { forwardingOf } from "./forwarding.ts";
import {
  HEADER_KILOBYTES,
  IDLE_TIMEOUT,
  LOOPBACK_HOPS,
  type ProxyOptions,
  type ProxyProgram,
  prefixPattern,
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

function virtualHosts(routes: readonly Route[], options: ProxyOptions): string[] {
  const { bind, httpPort } = options;
  const hosts = virtualHostsOf(routes);
  const hasWildcards = hosts.some(({ host }) => isWildcard(host));
  const rules = hosts.flatMap(({ host, rules }) => {
    const pattern = isWildcard(host) ? `-m reg '${wildcardPattern(host)}'` : host;
    const condition = `if { req.fhdr(host),field(1,:),rtrim(.) -i ${pattern} }`;
    const uses = rules.flatMap((rule) => {
      if (rule.path === "/") return `  use_backend ${rule.route.name} ${condition}`;
      const below = `${condition} { path_reg '${prefixPattern(rule)}' }`;
      return [
        `  use_backend malformed ${below} climbs`,
        `  use_backend ${rule.route.name} ${below}`,
      ];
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
    ...httpFrontend(options),
    `  acl climbs path_reg -i '${DOT_SEGMENT.source}'`,
    `  acl by_address req.fhdr(host) -m reg '${HEALTH_HOST.source}'`,
    "  acl by_address req.fhdr_cnt(host) eq 0",
    ...rules,
    `  use_backend healthy if { path ${HEALTH_PATH} } by_address`,
    ...["", "backend healthy", "  mode http", "  http-request return status 200"],
    ...["", "backend malformed", "  mode http", "  http-request deny deny_status 400"],
    ...(hasWildcards ? ["", "backend unrouted", "  mode http"] : []),
  ];
}

function frontend({ name, mode, port }: Route, options: ProxyOptions): string[] {
  if (port === undefined) return [];
  return [
    "",
    `frontend ${name}_in`,
    `  bind ${options.bind}:${port}`,
    `  mode ${mode}`,
    ...(mode === "http" ? httpFrontend(options) : []),
    `  default_backend ${name}`,
  ];
}

function httpFrontend(options: ProxyOptions): string[] {
  const { proxies, named, kept, removed } = forwardingOf(options);
  const hops = Array.from({ length: LOOPBACK_HOPS }, (_, index) => `loopback${index + 1}`);
  const rules = [
    `return status 508 if { req.hdr_cnt(via) ge ${LOOP_HOPS} }`,
    "deny deny_status 400 if { req.fhdr(host) -m reg '[^][A-Za-z0-9_.~:-]' }",
    // HTTP/2 would get past the routes and these rules.
    "del-header upgrade if { req.fhdr(upgrade) -i -m sub h2 }",
    "set-var(txn.client) req.hdr_ip(x-forwarded-for,-1) if proxied",
    ...hops.map(
      (_, index) =>
        `set-var(txn.client) req.hdr_ip(x-forwarded-for,-${index + 2}) if proxied ${hops.slice(0, index + 1).join(" ")}`,
    ),
    "set-header x-forwarded-for %[src]",
    "set-header x-forwarded-for '%[var(txn.client)], %[src]' if { var(txn.client) -m found }",
    "set-header x-forwarded-proto http unless proxied secure",
    "set-header x-forwarded-proto https if secure",
    ...removed.map((name) => `del-header ${name}`),
    ...kept.map((name) => `del-header ${name} unless named`),
    "set-header x-forwarded-host %[req.fhdr(host)] unless { req.fhdr(x-forwarded-host) -m found }",
    `add-header via '%[req.ver] ${VIA_NAME}'`,
  ];
  return [
    // A reload would otherwise close an idle connection just as its client sends a request.
    "  option idle-close-on-response",
    ...proxies.map((network) => `  acl proxied src ${network}`),
    ...named.map((network) => `  acl named src ${network}`),
    ...hops.map(
      (name, index) => `  acl ${name} req.hdr_ip(x-forwarded-for,-${index + 1}) 127.0.0.0/8`,
    ),
    "  acl secure req.hdr(x-forwarded-proto,-1) -i https",
    ...rules.map((rule) => `  http-request ${rule}`),
  ];
}

/** HAProxy's own check notices a dead machine long before the master does. */
function backend({ name, mode, servers }: Route): string[] {
  const lines = servers.map((server) => `  server ${server.replace(/\W/g, "_")} ${server} check`);
  return ["", `backend ${name}`, `  mode ${mode}`, ...lines];
}
