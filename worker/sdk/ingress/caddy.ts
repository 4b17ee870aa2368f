/**
 * The service that runs Caddy in front of routers. Its configuration names no host: Caddy asks the
 * router before it orders a certificate. So new services need no reload, which would close
 * WebSockets.
 */

import {
  HAS_HOST_PATH,
  INGRESS_SERVICE,
  ROUTER_ATTRIBUTE,
  SHARING,
} from "../../protocol/agents/router.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { shellQuoted } from "../../std/shell-words.ts";
import { labelsOf, METRICS_PORT, patternOf, routerPattern, type Settings } from "./tunnel.ts";

export const CADDY_IMAGE = "caddy:2.11";
export const ALL_MACHINES = "*";
/** For load balancers, on port 80, with any host. */
export const HEALTH_PATH = "/.rimrock/healthz";
const GRACE_SECONDS = 10;

export interface CaddySettings extends Settings {
  readonly router: string;
}

export function machinesOf({ agent, machines = agent }: Settings): readonly string[] {
  return machines?.split(",") ?? [];
}

/** A single machine needs no secret, and so can reboot without the control plane. */
export function isShared(settings: Settings): boolean {
  return settings.email !== undefined && machinesOf(settings).length > 1;
}

export function certificatesOf({ certificates }: Settings): readonly string[] {
  return certificates ? certificates.split(",") : [];
}

/**
 * `versions`: a word for the current value of each certificate's secret. Without `hasKey`, the
 * secret for sharing does not exist yet, and the definition is only for a plan.
 */
export function caddyDefinition(
  settings: CaddySettings,
  { versions, hasKey }: { readonly versions: readonly string[]; readonly hasKey: boolean },
): object {
  const { image = CADDY_IMAGE, program, router, email, directory } = settings;
  const shares = isShared(settings);
  const port = Number(settings.metricsPort ?? METRICS_PORT);
  const copies = versions.map((version) => `data/${version}.pem`);
  const endpoint = `http://${router}${HAS_HOST_PATH}`;
  const forms = {
    "caddy.json": { permission: { module: "http", endpoint } },
    "caddy-2.6.json": { ask: endpoint },
  };
  return {
    id: INGRESS_SERVICE,
    instances: 1,
    cpus: 0.25,
    mem: 128,
    resourceLimits: { cpus: "unlimited", mem: 2_048 },
    labels: labelsOf(settings),
    ...(program === undefined && { image }),
    cmd: scriptOf(shellQuoted(program ?? "caddy"), { copies, shares }),
    env: {
      XDG_DATA_HOME: "data",
      ...(shares && { [SHARING.emailVariable]: email, [SHARING.directoryVariable]: directory }),
    },
    files: Object.entries(forms).map(([name, onDemand]) => {
      const config = configOf(settings, { healthPort: port, copies, onDemand });
      return { name, base64: encodeBase64(new TextEncoder().encode(JSON.stringify(config))) };
    }),
    volumes: [
      { name: "data", size: 100 },
      ...certificatesOf(settings).map((secret, at) => ({ secret, path: fileOf(at) })),
      ...(shares && hasKey ? [{ secret: SHARING.secret, path: "key" }] : []),
    ],
    networks: [{ mode: "host" }],
    portDefinitions: [],
    constraints: [
      ["hostname", "LIKE", patternOf(machinesOf(settings))],
      [ROUTER_ATTRIBUTE, "LIKE", routerPattern(router)],
    ],
    healthChecks: [
      {
        protocol: "MESOS_HTTP",
        path: HAS_HOST_PATH,
        port,
        gracePeriodSeconds: 20,
        intervalSeconds: 10,
        maxConsecutiveFailures: 30,
      },
    ],
    taskKillGracePeriodSeconds: GRACE_SECONDS + 2,
    // The delay is the whole service's, so one machine whose port is taken must not raise it.
    maxLaunchDelaySeconds: 10,
    // One machine at a time.
    upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 0 },
    rimrock: { everyAgent: true, drainSeconds: 0, crashLimit: 3, offline: "always" },
  };
}

/**
 * A task always gets a secret's newest value. Caddy reads a copy of the deployed one, so that the
 * rollback from a broken certificate works. Caddy 2.8 changed how to ask the router.
 */
function scriptOf(
  caddy: string,
  { copies, shares }: { copies: readonly string[]; shares: boolean },
): string {
  const awaitAgent = [
    "echo 'Waiting for the agent to fetch certificates. If this lasts, upgrade the agent.'",
    `until [ -s ${SHARING.thumbprintFile} ]; do sleep 0.2; done`,
    `export THUMBPRINT="$(cat ${SHARING.thumbprintFile})"`,
  ];
  return [
    'set -e; umask 077; cd "$MESOS_SANDBOX"',
    ...copies.map(
      (copy, at) => `[ -s ${copy} ] || { cat ${fileOf(at)} >data/new; mv data/new ${copy}; }`,
    ),
    ...(shares ? awaitAgent : []),
    `${caddy} list-modules | grep -q tls.permission.http && config=caddy || config=caddy-2.6`,
    `exec ${caddy} run --config $config.json`,
  ].join("\n");
}

function fileOf(index: number): string {
  return `certificate-${index}.pem`;
}

/** Caddy responds to its own challenges before any route. No challenge reaches a service. */
const SHARING_ROUTES = [
  {
    match: [
      { path_regexp: { name: "token", pattern: "^/[.]well-known/acme-challenge/([\\w-]+)$" } },
    ],
    handle: [
      {
        handler: "static_response",
        headers: { "Content-Type": ["text/plain"] },
        body: "{http.regexp.token.1}.{env.THUMBPRINT}",
      },
    ],
  },
  {
    match: [{ path: [`${SHARING.urlPath}/*`] }],
    handle: [
      { handler: "rewrite", strip_path_prefix: SHARING.urlPath },
      { handler: "file_server", root: SHARING.folder },
    ],
  },
];

/** Source: caddyserver.com/docs/json. */
function configOf(
  settings: CaddySettings,
  {
    healthPort,
    copies,
    onDemand,
  }: { healthPort: number; copies: readonly string[]; onDemand: object },
): object {
  const { router, email, directory } = settings;
  const toRouter = {
    handler: "reverse_proxy",
    upstreams: [{ dial: router }],
    load_balancing: { try_duration: "5s" },
    // Shorter than the router's limit, so that no request meets a closing connection.
    transport: { protocol: "http", keep_alive: { idle_timeout: "60s" } },
  };
  const redirect = {
    handler: "static_response",
    status_code: 308,
    headers: { Location: ["https://{http.request.host}{http.request.uri}"] },
  };
  const shares = isShared(settings);
  const health = {
    match: [{ path: [HEALTH_PATH] }],
    handle: [
      { handler: "rewrite", uri: `${HAS_HOST_PATH}?` },
      { ...toRouter, load_balancing: {}, headers: { request: { set: { Host: [router] } } } },
    ],
  };
  const server = (address: string, handler: object, first: readonly object[] = []): object => ({
    listen: [address],
    protocols: ["h1", "h2"],
    read_header_timeout: "30s",
    automatic_https: { disable_redirects: true },
    routes: [...first, { handle: [handler] }],
  });
  const servers = {
    https: { ...server(":443", toRouter), tls_connection_policies: [{}] },
    http: server(":80", redirect, [health, ...(shares ? SHARING_ROUTES : [])]),
    health: server(`127.0.0.1:${healthPort}`, toRouter),
  };
  // Only the machine that has ordered a certificate could respond to this kind of challenge.
  const challenges = shares ? { "tls-alpn": { disabled: true } } : undefined;
  const automation = email && {
    on_demand: onDemand,
    policies: [
      { on_demand: true, issuers: [{ module: "acme", email, ca: directory, challenges }] },
    ],
  };
  const files = copies.map((copy) => ({ certificate: copy, key: copy }));
  return {
    // Any task on the machine could otherwise reconfigure it.
    admin: { disabled: true, config: { persist: false } },
    apps: {
      http: { grace_period: `${GRACE_SECONDS}s`, servers },
      tls: { automation, certificates: { load_files: files } },
    },
  };
}
