/** The configuration of nginx. A fragment belongs into its `http` block. */

import { addressText } from "../../../../../worker/protocol/services/endpoints.ts";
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
  type VirtualHost,
  virtualHostsOf,
  wildcardPattern,
} from "./routes.ts";

/** With its default bucket size, nginx refuses the whole file for one longer name. */
const SHORT_NAME_LENGTH = 40;

/** In each server block, because a fragment must not repeat a directive of the user's `http`. */
const SERVER = [
  "client_max_body_size 0;",
  `large_client_header_buffers 4 ${HEADER_KILOBYTES}k;`,
  `client_body_timeout ${IDLE_TIMEOUT};`,
  `send_timeout ${IDLE_TIMEOUT};`,
  "proxy_http_version 1.1;",
  "proxy_request_buffering off;",
  "proxy_buffering off;",
  `proxy_buffer_size ${HEADER_KILOBYTES}k;`,
  `proxy_buffers 4 ${HEADER_KILOBYTES}k;`,
  "proxy_connect_timeout 3s;",
  `proxy_read_timeout ${IDLE_TIMEOUT};`,
  `proxy_send_timeout ${IDLE_TIMEOUT};`,
  `if ($http_via ~ "^([^,]*,){${LOOP_HOPS - 1}}") { return 508; }`,
  'if ($rimrock_host ~ "[^][A-Za-z0-9_.~:-]") { return 400; }',
  "proxy_headers_hash_bucket_size 256;",
  "proxy_set_header Host $rimrock_host;",
  "proxy_set_header X-Forwarded-For $rimrock_for;",
  "proxy_set_header X-Forwarded-Proto $rimrock_proto;",
  "proxy_set_header Via $rimrock_via;",
  "proxy_set_header Upgrade $rimrock_upgrade;",
  "proxy_set_header Connection $rimrock_connection;",
];

const HEALTH = block(`location = ${HEALTH_PATH}`, [
  `if ($rimrock_host ~ ${JSON.stringify(HEALTH_HOST.source)}) { return 200; }`,
  "return 503;",
]);

export const nginx: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const hosts = virtualHostsOf(routes);
    const shared = listen(options, options.httpPort);
    const { maps, headers } = forwarding(options);
    const http = [
      ...(hosts.some(({ host }) => host.length > SHORT_NAME_LENGTH)
        ? ["server_names_hash_bucket_size 512;"]
        : []),
      // HTTP/2 would get past the routes and the rules for headers.
      ...block("map $http_upgrade $rimrock_upgrade", ["default $http_upgrade;", '~*h2 "";']),
      ...block("map $rimrock_upgrade $rimrock_connection", ["default upgrade;", '"" close;']),
      ...maps,
      ...routes.flatMap(upstream),
      ...routes.flatMap((route) =>
        route.port === undefined
          ? []
          : server([`${listen(options, route.port)};`, ...headers], [{ path: "/", route }]),
      ),
      ...hosts.flatMap(({ host, rules }) =>
        server([`${shared};`, serverName(host), ...headers], rules),
      ),
    ];
    if (options.isFragment) return http;
    // Otherwise the first service would get the requests for unknown hosts.
    const unknown =
      hosts.length > 0 ? server([`${shared} default_server;`, ...headers, ...HEALTH], []) : [];
    return [
      "worker_processes auto;",
      ...block("events", ["worker_connections 1024;"]),
      ...block("http", ["access_log off;", ...http, ...unknown]),
    ];
  },
};

/** `maps` define the variables of `SERVER` and `headers`. */
function forwarding(options: ProxyOptions): { maps: string[]; headers: string[] } {
  const { proxies, named, kept, removed } = forwardingOf(options);
  const geo = (name: string, networks: readonly string[]) =>
    block(`geo $rimrock_${name}`, ["default 0;", ...networks.map((it) => `${it} 1;`)]);
  const map = (name: string, source: string, ...lines: string[]) =>
    block(
      `map "${source}" $rimrock_${name}`,
      lines.map((line) => `${line};`),
    );
  const ownValue = (name: string) => (name === "x-forwarded-host" ? "$rimrock_host" : '""');
  return {
    maps: [
      ...geo("proxied", proxies),
      ...(kept.length > 0 ? geo("named", named) : []),
      // nginx routes by the host of an absolute target, so the service must see that one.
      ...map("host", "$request", '"~^[^ ]+ +[^/ ]+://([^/? ]+)" $1', "default $http_host"),
      ...map(
        "for",
        "$rimrock_proxied,$http_x_forwarded_for",
        `"~*^1.*?, *([0-9a-f.:]+)(, *127[.][0-9.]+){0,${LOOPBACK_HOPS}}$" "$1, $remote_addr"`,
        "default $remote_addr",
      ),
      ...map(
        "proto",
        "$rimrock_proxied,$http_x_forwarded_proto",
        '"~*^1.*, *https$" https',
        "default $scheme",
      ),
      ...map(
        "via",
        "$server_protocol $http_via",
        `"~^HTTP/([^ ]+) (.+)" "$2, $1 ${VIA_NAME}"`,
        `"~^HTTP/([^ ]+)" "$1 ${VIA_NAME}"`,
      ),
      ...kept.flatMap((name, index) =>
        map(
          `kept${index}`,
          `$rimrock_named$http_${name.replaceAll("-", "_")}`,
          '"~^1(.+)" $1',
          `default ${ownValue(name)}`,
        ),
      ),
    ],
    headers: [
      // nginx's variables cannot tell a proxy's X-Real-IP from a visitor's X_Real_IP.
      `underscores_in_headers ${named.length > 0 ? "off" : "on"};`,
      `ignore_invalid_headers ${named.length > 0 ? "on" : "off"};`,
      ...removed.map((name) => `proxy_set_header ${name} ${ownValue(name)};`),
      ...kept.map((name, index) => `proxy_set_header ${name} $rimrock_kept${index};`),
    ],
  };
}

/** nginx's own wildcard would cover any number of labels. */
function serverName(host: string): string {
  return `server_name ${isWildcard(host) ? `~${wildcardPattern(host)}` : host};`;
}

function upstream({ name, servers }: Route): string[] {
  const lines = servers.map((address) => `server ${address};`);
  return lines.length === 0 ? [] : block(`upstream ${name}`, lines);
}

/** Paths are patterns: for the prefix `/api/`, nginx would itself redirect `/api`. */
function server(head: readonly string[], rules: VirtualHost["rules"]): string[] {
  const pass = (route: Route | undefined) => [
    route?.servers.length ? `proxy_pass http://${route.name};` : "return 503;",
  ];
  const guard = `if ($request_uri ~* ${JSON.stringify(DOT_SEGMENT.source)}) { return 400; }`;
  const paths = rules
    .filter(({ path }) => path !== "/")
    .flatMap((rule) => block(`location ~ ${prefixPattern(rule)}`, [guard, ...pass(rule.route)]));
  const rest = block("location /", pass(rules.find(({ path }) => path === "/")?.route));
  return block("server", [...head, ...SERVER, ...paths, ...rest]);
}

function listen({ bind }: ProxyOptions, port: number): string {
  return `listen ${addressText({ ip: bind, port })}`;
}

function block(head: string, lines: readonly string[]): string[] {
  return [`${head} {`, ...lines.map((line) => `  ${line}`), "}"];
}
