/**
 * The search domain that gives a task the short names of its own group. Below `marathon.mesos`, the
 * search for `example.com` would find a service `/example-com`, so these domains are stricter.
 */

import { createHash } from "node:crypto";
import { dnsLabelOf } from "../../worker/protocol/services/endpoints.ts";
import type { Service } from "../endpoints/copy.ts";

const SHORT_NAME = /^(?:(\d+)\.)?([a-z\d-]+)\.((?:([a-z\d-]+)\.group|root)(\.role-\w+)?\.mesos)$/;

/** `shop.group.mesos` for `/shop/web`. With `role`, the domain has only that role's services. */
export function searchDomainOf(serviceId: string, role: string | undefined): string | undefined {
  if (!/^(?:\/[a-z\d][a-z\d.-]*)+$/.test(serviceId)) return undefined;
  const label = dnsLabelOf(serviceId.slice(0, serviceId.lastIndexOf("/")));
  // Sets and services with volumes get the role `marathon` where others get `*`.
  const team = role === "marathon" ? "*" : role;
  const digest = team && createHash("sha256").update(team).digest("hex").slice(0, 24);
  return `${label === "" ? "root" : `${label}.group`}${digest ? `.role-${digest}` : ""}.mesos`;
}

export function isInSearchDomain(name: string): boolean {
  return /\.(?:group|root)(?:\.role-\w+)?\.mesos$/.test(name);
}

export interface ShortName {
  /** Without the search domain. */
  readonly typed: string;
  /** The service's label below `marathon.mesos`. */
  readonly label: string;
  readonly member: string | undefined;
  /** A service of another group or role may have the same label. */
  matches(service: Service): boolean;
}

export function readShortName(name: string): ShortName | undefined {
  const [, member, own, domain, group = "", role] = SHORT_NAME.exec(name) ?? [];
  if (own === undefined) return undefined;
  return {
    typed: member === undefined ? own : `${member}.${own}`,
    label: dnsLabelOf(`${group}/${own}`),
    member,
    matches: (service) => searchDomainOf(service.id, role && (service.role ?? "*")) === domain,
  };
}
