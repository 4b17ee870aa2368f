/** What the `ingress` commands read from the cluster, and what the user must set at Cloudflare. */

import {
  INGRESS_SERVICE,
  LOCAL_DOMAIN,
  ROUTER_ATTRIBUTE,
} from "../../../../worker/protocol/router.ts";
import type { Service } from "../../../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import { timeOf } from "../../toolkit/terminal/print.ts";
import { type Agent, type Settings, settingsOf, TOKEN_SECRET } from "./tunnel.ts";

export async function readIngress({ operator }: CommandContext): Promise<Service | undefined> {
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

export function routerAgents(
  { operator }: CommandContext,
  state: "live" | "away",
): Promise<readonly Agent[]> {
  const fields = ["hostname", "attributes", "lacks", "service"] as const;
  return searchAll(operator, "agents", { state: [state], attribute: [ROUTER_ATTRIBUTE], fields });
}

/** Undefined if no token is stored. */
export async function tokenUpdated({ operator }: CommandContext): Promise<string | undefined> {
  const { secrets = [] } = await operator.secrets.list();
  const secret = secrets.find(({ name }) => name === TOKEN_SECRET);
  return secret && `${timeOf(secret.updated)} (version ${secret.version})`;
}

/** The hosts that routers serve to a tunnel. */
export async function routedHosts({ operator }: CommandContext): Promise<readonly string[]> {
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
