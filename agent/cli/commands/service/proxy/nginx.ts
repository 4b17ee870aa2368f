/** The configuration of nginx. A fragment belongs into its `http` block. */

import { addressText } from "../../../../../worker/protocol/services/endpoints.ts";
import type { ProxyOptions, ProxyProgram, Route } from "./routes.ts";

/** With its default bucket size, nginx refuses the whole file for one longer name. */
const SHORT_NAME_LENGTH = 40;

export const nginx: ProxyProgram = {
  passesTcp: false,
  lines(routes, options) {
    const hosts = routes.flatMap((route) => route.hosts);
    const http = [
      ...(hosts.some(({ length }) => length > SHORT_NAME_LENGTH)
        ? ["server_names_hash_bucket_size 512;"]
        : []),
      ...block("map $http_upgrade $rimrock_connection", ["default upgrade;", '"" close;']),
      ...routes.flatMap((route) => routeLines(route, options)),
    ];
    if (options.isFragment) return http;
    // Otherwise the first service would get the requests for unknown hosts.
    const unknown = block("server", [
      `${listen(options, options.httpPort)} default_server;`,
      "return 503;",
    ]);
    return [
      "worker_processes auto;",
      ...block("events", ["worker_connections 1024;"]),
      ...block("http", ["access_log off;", ...http, ...(hosts.length > 0 ? unknown : [])]),
    ];
  },
};

function routeLines({ name, port, hosts, servers }: Route, options: ProxyOptions): string[] {
  const pass = block("location /", [
    `proxy_pass http://${name};`,
    "proxy_http_version 1.1;",
    "proxy_connect_timeout 3s;",
    "proxy_set_header Host $http_host;",
    "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;",
    "proxy_set_header Upgrade $http_upgrade;",
    "proxy_set_header Connection $rimrock_connection;",
  ]);
  const upstream = block(
    `upstream ${name}`,
    servers.map((server) => `server ${server};`),
  );
  const server = block("server", [
    ...(port === undefined ? [] : [`${listen(options, port)};`]),
    ...(hosts.length === 0 ? [] : [`${listen(options, options.httpPort)};`]),
    ...hosts.map((host) => `server_name ${host};`),
    ...(servers.length === 0 ? ["return 503;"] : pass),
  ]);
  return servers.length === 0 ? server : [...upstream, ...server];
}

function listen({ bind }: ProxyOptions, port: number): string {
  return `listen ${addressText({ ip: bind, port })}`;
}

function block(head: string, lines: readonly string[]): string[] {
  return [`${head} {`, ...lines.map((line) => `  ${line}`), "}"];
}
