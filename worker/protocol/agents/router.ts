/**
 * How an agent announces its HTTP router (ingress.md). It uses attributes, so that placement
 * constraints can select agents with a router, and control planes of every release pass them on.
 */

import type { Address } from "../services/endpoints.ts";
import type * as mesos from "../v1/mesos.ts";

/** The address that the router listens on, like `127.0.0.1:8080`. */
export const ROUTER_ATTRIBUTE = "rimrock_router";
/** `localhost`, if the router serves every service under that domain. */
export const ROUTER_DOMAIN_ATTRIBUTE = "rimrock_router_domain";
export const LOCAL_DOMAIN = "localhost";
export const DEFAULT_ROUTER_PORT = 5080;
/** Starts the names of the web UI's cookies, which the router never passes to or from a service. */
export const UI_COOKIE_PREFIX = "__Host-rimrock";

/** The service that `rimrock ingress enable` deploys in front of the routers. */
export const INGRESS_SERVICE = "/rimrock-ingress";
/** At a router's IP address: 200 if a service has exactly the host `?domain=`, or without that. */
export const HAS_HOST_PATH = "/.rimrock/has-host";

/** What the ingress service and its agents agree on, so that several Caddys act as one. */
export const SHARING = {
  /** Agents serve only a task that mounts this secret, which only an operator can store. */
  secret: "rimrock-ingress-key",
  /** The task's variables with Caddy's `email` and `ca`. */
  emailVariable: "RIMROCK_ACME_EMAIL",
  directoryVariable: "RIMROCK_ACME_DIRECTORY",
  /** A folder of the sandbox, whose files Caddy serves on port 80 below `urlPath`. */
  folder: "shared",
  urlPath: "/.rimrock/shared",
  /** A file of the sandbox. It appears when Caddy may start. */
  thumbprintFile: "thumbprint",
  /** A file of the sandbox, with a `SharingReport` as JSON. */
  reportFile: "certificates.json",
} as const;

export interface SharingReport {
  readonly count: number;
  /** Equal on machines that have certificates for the same hosts. */
  readonly digest: string;
}

export interface RouterInfo extends Address {
  /** It serves every service with a TCP port at `localHostOf(id)`, as on a local cluster. */
  readonly hasLocalNames: boolean;
}

export function routerAttributes({ ip, port, hasLocalNames }: RouterInfo): mesos.Attribute[] {
  const text = (name: string, value: string) => ({ name, type: "TEXT", text: { value } }) as const;
  const address = text(ROUTER_ATTRIBUTE, `${ip}:${port}`);
  return hasLocalNames ? [address, text(ROUTER_DOMAIN_ATTRIBUTE, LOCAL_DOMAIN)] : [address];
}

/** Undefined if the agent has no router. Takes attributes as Mesos lists them, or by name. */
export function routerOf(
  attributes: readonly mesos.Attribute[] | Readonly<Record<string, unknown>> = [],
): RouterInfo | undefined {
  const named = new Map<string, unknown>(
    Array.isArray(attributes)
      ? attributes.map(({ name, text }) => [name, text?.value])
      : Object.entries(attributes),
  );
  const [, ip, port] = /^([\d.]+):(\d{1,5})$/.exec(String(named.get(ROUTER_ATTRIBUTE))) ?? [];
  if (ip === undefined) return undefined;
  const hasLocalNames = named.get(ROUTER_DOMAIN_ATTRIBUTE) === LOCAL_DOMAIN;
  return { ip, port: Number(port), hasLocalNames };
}

/** `/shop/web` gives `web.shop.localhost`. */
export function localHostOf(serviceId: string): string {
  return [...serviceId.split("/").filter(Boolean).reverse(), LOCAL_DOMAIN].join(".");
}
