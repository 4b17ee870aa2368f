/** The configuration of nginx. A fragment belongs into its `http` block. */

import { addressText } from "../../../../../worker/protocol/services/endpoints.ts";
import { isWildcard } from "../../../../../worker/protocol/services/hosts.ts";
import {
  HEADER_KILOBYTES,
  IDLE_TIMEOUT,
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
  "ignore_invalid_headers off;",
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
  "proxy_set_header Host $http_host;",
  "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;",
  "proxy_set_header Upgrade $http_upgrade;",
  "proxy_set_header Connection $rimrock_connection;",
];

export const nginx: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const hosts = virtualHostsOf(routes);
    const shared = listen(options, options.httpPort);
    const http = [
      ...(hosts.some(({ host }) => host.length > SHORT_NAME_LENGTH)
        ? ["server_names_hash_bucket_size 512;"]
        : []),
      ...block("map $http_upgrade $rimrock_connection", ["default upgrade;", '"" close;']),
      ...routes.flatMap(upstream),
      ...routes.flatMap((route) =>
        route.port === undefined
          ? []
          : server([`${listen(options, route.port)};`], [{ path: "/", route }]),
      ),
      ...hosts.flatMap(({ host, rules }) => server([`${shared};`, serverName(host)], rules)),
    ];
    if (options.isFragment) return http;
    // Otherwise the first service would get the requests for unknown hosts.
    const unknown = hosts.length > 0 ? server([`${shared} default_server;`], []) : [];
    return [
      "worker_processes auto;",
      ...block("events", ["worker_connections 1024;"]),
      ...block("http", ["access_log off;", ...http, ...unknown]),
    ];
  },
};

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
  const paths = rules
    .filter(({ path }) => path !== "/")
    .flatMap(({ path, route }) => block(`location ~ ${prefixPattern(path)}`, pass(route)));
  const rest = block("location /", pass(rules.find(({ path }) => path === "/")?.route));
  return block("server", [...head, ...SERVER, ...paths, ...rest]);
}

function listen({ bind }: ProxyOptions, port: number): string {
  return `listen ${addressText({ ip: bind, port })}`;
}

function block(head: string, lines: readonly string[]): string[] {
  return [`${head} {`, ...lines.map((line) => `  ${line}`), "}"];
}
