/** `rimrock service proxy`: a load balancer's configuration, once or kept current. */

import { isIP } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import type { ServiceEndpoints } from "../../../../worker/protocol/services/endpoints.ts";
import { readTrust } from "../../../host/http/trusted-proxies.ts";
import { Semaphore } from "../../../system/waiting.ts";
import {
  type CommandContext,
  defineCommand,
  type FlagValues,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { namedEndpoints, servicesOperand, watchNamedEndpoints } from "./endpoints.ts";
import { caddy } from "./proxy/caddy.ts";
import { FileKeeper, install, type ProxyFile, portsOfOthers } from "./proxy/file.ts";
import { haproxy } from "./proxy/haproxy.ts";
import { nginx } from "./proxy/nginx.ts";
import { proxyConfiguration } from "./proxy/routes.ts";

const ALL_PORTS = "1024-65535";
/** How soon a service gets a port that another program has freed. */
const RECHECK_MS = 10_000;

const flags = {
  haproxy: { kind: "switch", help: "generate HAProxy configuration (HTTP and TCP)" },
  nginx: { kind: "switch", help: "generate nginx configuration (HTTP)" },
  caddy: { kind: "switch", help: "generate Caddy configuration (HTTP)" },
  file: {
    kind: "text",
    placeholder: "PATH",
    help: "write to this file instead of standard output",
  },
  reload: {
    kind: "text",
    placeholder: "COMMAND",
    help: "shell command to run after each update of the file",
  },
  watch: { kind: "switch", short: "w", help: "keep the file up to date until Ctrl-C" },
  bind: {
    kind: "text",
    placeholder: "IP",
    help: "IP address that the proxy listens on (default: 0.0.0.0)",
  },
  ports: {
    kind: "text",
    placeholder: "FROM-TO",
    fallback: ALL_PORTS,
    help: "range of proxy ports that services may use",
  },
  https: { kind: "switch", help: "with --caddy: serve virtual hosts with automatic HTTPS" },
  "http-port": {
    kind: "integer",
    placeholder: "N",
    minimum: 1,
    maximum: 65_535,
    fallback: 80,
    help: "HTTP port for virtual hosts",
  },
  group: { kind: "text", placeholder: "NAME", help: "only services with this HAPROXY_GROUP label" },
  "trusted-proxy": {
    kind: "texts",
    placeholder: "ADDRESS",
    help: "accept X-Forwarded-For and X-Forwarded-Proto from this IP address or network",
  },
  "trusted-header": {
    kind: "texts",
    placeholder: "NAME",
    help: "another forwarding header to accept from those addresses",
  },
  fragment: { kind: "switch", help: "omit global settings, for inclusion in your own file" },
} as const;

export const serviceProxy = defineCommand({
  name: "service proxy",
  summary: "Generate HAProxy, nginx or Caddy configuration for services",
  description: `The proxy exposes each service on its service ports, and under the hostnames in the service's
label HAPROXY_0_VHOST. By default, all services are included. The file is left unchanged while
the control plane is unreachable. If a reload fails, the previous file is restored.`,
  flags,
  operands: servicesOperand,
  examples: [
    "rimrock service proxy --haproxy --bind 10.0.0.5",
    "rimrock service proxy /web --nginx -w --file nginx.conf --reload ./reload.sh",
  ],
  run: async (values, context) => {
    const { file: path, reload, watch } = values;
    if (!path && (watch || reload !== undefined)) failUsage("--watch and --reload need --file");
    const render = renderer(values, context);
    if (!path) context.terminal.out(await render(await namedEndpoints(context)));
    else if (watch) await keepCurrent(context, { path, reload }, render);
    else orFail(await install({ path, reload }, await render(await namedEndpoints(context))));
    return 0;
  },
});

type Render = (services: readonly ServiceEndpoints[]) => Promise<string>;

/** Warns once of each thing that it leaves out. */
function renderer(values: FlagValues<typeof flags>, context: CommandContext): Render {
  const { bind = "0.0.0.0", group, file, reload } = values;
  const [program, second] = [
    values.haproxy && haproxy,
    values.nginx && nginx,
    values.caddy && caddy,
  ].filter((each) => each !== false);
  if (!program || second) return failUsage("choose one of --haproxy, --nginx and --caddy");
  if (isIP(bind) === 0) failUsage("--bind must be an IP address, like 127.0.0.1");
  const [, from = 0, to = 0] = /^(\d+)-(\d+)$/.exec(values.ports)?.map(Number) ?? [];
  if (from < 1 || to < from || to > 65_535) failUsage("--ports must be a range, like 10000-19999");
  const trust = readTrust("--trusted", {
    proxies: values["trusted-proxy"],
    headers: values["trusted-header"],
  });
  if (!trust.ok) return failUsage(trust.error);
  if (values.https && !values.caddy) failUsage("--https needs --caddy");
  const options = {
    trust: trust.value,
    bind,
    group,
    ports: { from, to },
    httpPort: values["http-port"],
    hasHttps: values.https,
    isFragment: values.fragment,
    warnsOfPorts: values.bind === undefined && !group && context.operands.words.length === 0,
  };
  let known = new Set<string>();
  // A chosen range belongs to the proxy, even if Docker listens there on its behalf.
  const checksPorts = file && reload && values.ports === ALL_PORTS;
  return async (services) => {
    const wanted = proxyConfiguration(program, services, options);
    const busyPorts = checksPorts ? await portsOfOthers(file, bind, wanted.text) : [];
    const { text, problems } =
      busyPorts.length > 0
        ? proxyConfiguration(program, services, { ...options, busyPorts })
        : wanted;
    for (const problem of problems) if (!known.has(problem)) warn(context, printable(problem));
    known = new Set(problems);
    return text;
  };
}

async function keepCurrent(
  context: CommandContext,
  file: ProxyFile,
  render: Render,
): Promise<void> {
  const keeper = new FileKeeper({
    install: (text) => install(file, text),
    pause,
    report: (outcome) => {
      if (outcome.ok) context.terminal.out(`${new Date().toISOString()} wrote ${file.path}\n`);
      else warn(context, `${outcome.error}; retrying`);
    },
  });
  const turns = new Semaphore(1);
  let latest: readonly ServiceEndpoints[] | undefined;
  const update = (): void =>
    void turns.run(async () => {
      if (latest) void keeper.want(await render(latest));
    });
  const timer = setInterval(update, RECHECK_MS);
  try {
    await watchNamedEndpoints(context, (services) => {
      latest = services;
      update();
    });
  } finally {
    clearInterval(timer);
    await turns.run(() => keeper.want(undefined));
  }
}
