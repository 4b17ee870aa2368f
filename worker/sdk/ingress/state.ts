/** Reads the ingress from the cluster, and what the user must set at Cloudflare. */

import { INGRESS_SERVICE, LOCAL_DOMAIN, ROUTER_ATTRIBUTE } from "../../protocol/agents/router.ts";
import type { Service } from "../../protocol/services/answers.ts";
import { SchedulerError } from "../error.ts";
import { fail } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { allPages } from "../pages.ts";
import { type Agent, type Settings, settingsOf, TOKEN_SECRET } from "./tunnel.ts";

export async function readIngress(operator: Operator): Promise<Service | undefined> {
  const service = await operator.services.get(INGRESS_SERVICE).catch((error: unknown) => {
    if (SchedulerError.is(error) && error.status === 404) return undefined;
    throw error;
  });
  if (service !== undefined && settingsOf(service.labels).router === undefined)
    fail(
      `the service ${INGRESS_SERVICE} was not created by "rimrock ingress enable"; manage it with "rimrock service", or delete it`,
    );
  return service;
}

/** Another user could have created it with a program of their own, which would get the token. */
export function checkTrusted(service: Service | undefined, updated: string | undefined): void {
  if (service !== undefined && updated === undefined)
    fail(
      `the service ${INGRESS_SERVICE} exists without its secret ${TOKEN_SECRET}; run "rimrock ingress disable" first`,
    );
}

/** For an operation that deploys it again with the settings in its labels. */
export async function readTrustedIngress(operator: Operator): Promise<Service | undefined> {
  const service = await readIngress(operator);
  if (service) checkTrusted(service, await tokenUpdated(operator));
  return service;
}

export function routerAgents(
  operator: Operator,
  state: "live" | "away",
): Promise<readonly Agent[]> {
  const fields = ["hostname", "attributes", "lacks", "service"] as const;
  const search = { state: [state], attribute: [ROUTER_ATTRIBUTE], fields };
  return allPages<"agents", Agent>("agents", (page) =>
    operator.records.search("agents", { ...search, ...page }),
  );
}

/** Undefined if no token is stored. */
export async function tokenUpdated(operator: Operator): Promise<string | undefined> {
  const { secrets = [] } = await operator.secrets.list();
  const secret = secrets.find(({ name }) => name === TOKEN_SECRET);
  return secret && `${timeOf(secret.updated)} (version ${secret.version})`;
}

/** Labels contain this text and hashes of it, so another format would restart the ingress. */
export function timeOf(seconds: number | undefined): string | undefined {
  return seconds === undefined ? undefined : new Date(seconds * 1_000).toISOString();
}

/** The hosts that routers serve to a tunnel. */
export async function routedHosts(operator: Operator): Promise<readonly string[]> {
  const routes = (await operator.services.endpoints()).flatMap(({ routes = [] }) => routes);
  const hosts = new Set(routes.map(({ host }) => host));
  return [...hosts].filter((host) => !host.endsWith(`.${LOCAL_DOMAIN}`)).sort();
}

export function cloudflareOf({ domain = "YOUR-DOMAIN", tunnel = "TUNNEL-ID", router }: Settings) {
  return {
    route: { hostname: `*.${domain}`, service: `http://${router}` },
    dns: {
      type: "CNAME",
      name: `*.${domain}`,
      target: `${tunnel}.cfargotunnel.com`,
      proxied: true,
    },
  };
}

export function setupFacts(settings: Settings): Readonly<Record<string, string | undefined>> {
  const { agent, email, directory = "Let's Encrypt", certificates } = settings;
  if (agent !== undefined)
    return {
      ACME: email && `${directory}, as ${email}`,
      "own certificates": certificates || undefined,
    };
  const { route, dns } = cloudflareOf(settings);
  return {
    "tunnel route": `hostname ${route.hostname}, service ${route.service}`,
    "DNS record": `${dns.type} ${dns.name}, target ${dns.target}, proxied`,
  };
}
