/** The service that runs `cloudflared`: where it can run, its definition, and its token. */

import { lackOf, limitsLacking } from "../../protocol/agents/abilities.ts";
import { INGRESS_SERVICE, ROUTER_ATTRIBUTE, routerOf } from "../../protocol/agents/router.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { AppFile } from "../../protocol/services/app.ts";
import type { Labels } from "../../protocol/services/task-fields.ts";
import { CLOUDFLARED_PORT } from "../../protocol/tasks/networks.ts";
import { sha256Hex } from "../sha256.ts";

export const TOKEN_SECRET = "rimrock-ingress-token";
/** Cloudflare supports a release for one year. */
export const IMAGE = "cloudflare/cloudflared:2026.8.2";
/** Beside 20241 to 20245, which a `cloudflared` that the machine already runs may use. */
export const METRICS_PORT = CLOUDFLARED_PORT;
const LABEL_PREFIX = "ingress.";
const LOOPBACK = "127.0.0.1";
/** After SIGTERM, `cloudflared` waits up to 30 s for open requests. */
const GRACE_SECONDS = 35;

const SETTINGS = [
  /** The address of the routers on the tunnel's machines, like `127.0.0.1:8080`. */
  "router",
  "domain",
  "image",
  "program",
  "metricsPort",
  /** The tunnel's ID, which is not secret. */
  "tunnel",
  /** A hash of the token, and when the secret got that value. */
  "tokenHash",
  "tokenUpdated",
  /** The rest is for Caddy, which always has `agent`: the hostnames that the user chose, or `*`. */
  "agent",
  /** The hostnames that `agent` stood for at the last `enable`. Absent: `agent` is one hostname. */
  "machines",
  "email",
  "directory",
  /** Names of secrets. */
  "certificates",
] as const;

/** The service's labels remember these, so that the command can be repeated without flags. */
export type Settings = { readonly [Name in (typeof SETTINGS)[number]]?: string | undefined };

export function settingsOf(labels: Labels = {}): Settings {
  return Object.fromEntries(SETTINGS.map((name) => [name, labels[LABEL_PREFIX + name]]));
}

export function labelsOf(settings: Settings): Labels {
  const given = SETTINGS.filter((name) => settings[name] !== undefined);
  return Object.fromEntries(given.map((name) => [LABEL_PREFIX + name, String(settings[name])]));
}

export type Agent = Pick<ListedAgent, "hostname" | "attributes" | "lacks" | "service">;

export function runsImages({ lacks = [] }: Agent): boolean {
  return lackOf(limitsLacking(lacks), ["any_image"]) === undefined;
}

/** The hostnames of the agents, by the address at which their own machine reaches their router. */
export function machinesByRouter(agents: readonly Agent[]): Map<string, Set<string>> {
  const machines = new Map<string, Set<string>>();
  for (const { hostname, attributes } of agents) {
    const router = routerOf(attributes);
    if (router === undefined) continue;
    const address = `${router.ip === "0.0.0.0" ? LOOPBACK : router.ip}:${router.port}`;
    machines.set(address, (machines.get(address) ?? new Set<string>()).add(hostname));
  }
  return machines;
}

export function routerPattern(router: string): string {
  return patternOf([router, router.replace(`${LOOPBACK}:`, "0.0.0.0:")]);
}

/** A regular expression for exactly these hostnames or addresses. */
export function patternOf(names: readonly string[]): string {
  return [...new Set(names)].join("|").replaceAll(".", "[.]");
}

export interface Placed extends Settings {
  readonly router: string;
}

/** Without `tokenUpdated`, the secret does not exist yet, and the definition is only for a plan. */
export function definitionOf(settings: Placed, instances: number): AppFile {
  const { router, image = IMAGE, program, tokenUpdated } = settings;
  const port = Number(settings.metricsPort ?? METRICS_PORT);
  // The image has no shell that could expand an assigned port, so the port is fixed.
  const args = ["tunnel", "--no-autoupdate", "--metrics", `${LOOPBACK}:${port}`, "run"];
  return {
    id: INGRESS_SERVICE,
    instances,
    cpus: 0.25,
    mem: 256,
    labels: labelsOf(settings),
    ...(program === undefined
      ? { args, container: { type: "DOCKER", docker: { image } } }
      : { args: [program, ...args] }),
    ...(tokenUpdated !== undefined && {
      secrets: { token: { source: TOKEN_SECRET } },
      // The time makes a new token restart the instances.
      env: { TUNNEL_TOKEN: { secret: "token" }, RIMROCK_TOKEN_UPDATED: tokenUpdated },
    }),
    networks: [{ mode: "host" }],
    portDefinitions: [],
    constraints: [
      [ROUTER_ATTRIBUTE, "LIKE", routerPattern(router)],
      ["hostname", "UNIQUE"],
    ],
    healthChecks: [
      {
        protocol: "MESOS_HTTP",
        path: "/ready",
        port,
        delaySeconds: 1,
        gracePeriodSeconds: 60,
        intervalSeconds: 2,
        timeoutSeconds: 2,
        maxConsecutiveFailures: 30,
      },
    ],
    taskKillGracePeriodSeconds: GRACE_SECONDS,
    // Two instances on one machine would need the same port.
    upgradeStrategy: { minimumHealthCapacity: instances > 1 ? 0.5 : 0, maximumOverCapacity: 0 },
    unreachableStrategy: { inactiveAfterSeconds: 0, expungeAfterSeconds: 0 },
    rimrock: { drainSeconds: 0, keep: instances - 1 },
  };
}

/** Undefined unless it is a token: Base64 of JSON with an account, a secret and a tunnel's ID. */
export function tunnelIdOf(token: string): string | undefined {
  if (token.length % 4 !== 0 || !/^[A-Za-z\d+/]+={0,2}$/.test(token)) return undefined;
  try {
    const { a, s, t } = JSON.parse(atob(token));
    const isComplete = [a, s, t].every((field) => typeof field === "string");
    return isComplete && /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i.test(t) ? t : undefined;
  } catch {
    return undefined;
  }
}

/** A token has a long random secret, so its hash reveals nothing. */
export function hashOf(text: string): string {
  return sha256Hex(new TextEncoder().encode(text)).slice(0, 12);
}
