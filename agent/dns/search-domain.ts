/**
 * The search domain that gives a task the short names of its own group. Below `marathon.mesos`, the
 * search for `example.com` would find a service `/example-com`, so these domains are stricter.
 */

import { createHash } from "node:crypto";
import { dnsLabelOf, teamOf } from "../../worker/protocol/services/endpoints.ts";
import type { Service } from "../endpoints/copy.ts";

const SHORT_NAME =
  /^(?:(\d+)\.)?([a-z\d-]+)\.((?:([a-z\d-]+)\.group|root)(?:\.(role|team)-\w+)?\.mesos)$/;

/**
 * `shop.group.mesos` for `/shop/web`. With `role`, the domain has only that role's services.
 * Otherwise it names the task's `team`, unless that is `*`.
 */
export function searchDomainOf(
  serviceId: string,
  role: string | undefined,
  team = "*",
): string | undefined {
  if (!/^(?:\/[a-z\d][a-z\d.-]*)+$/.test(serviceId)) return undefined;
  const label = dnsLabelOf(serviceId.slice(0, serviceId.lastIndexOf("/")));
  const group = label === "" ? "root" : `${label}.group`;
  if (role === undefined && teamOf(team) === "*") return `${group}.mesos`;
  const digest = createHash("sha256")
    .update(teamOf(role ?? team))
    .digest("hex")
    .slice(0, 24);
  return `${group}.${role === undefined ? "team" : "role"}-${digest}.mesos`;
}

/** The name without a group's search domain. Undefined: it is not in one. */
export function typedNameOf(name: string): string | undefined {
  return /^(.+?)\.(?:[a-z\d-]+\.group|root)(?:\.(?:role|team)-\w+)?\.mesos$/.exec(name)?.[1];
}

type Named = Pick<Service, "id" | "role">;

export interface ShortName {
  /** The service's label below `marathon.mesos`. */
  readonly label: string;
  readonly member: string | undefined;
  /** A service of another group or role may have the same label. */
  matches(service: Named): boolean;
  /** Whether it also belongs to the team of the task that asks. */
  isOwn(service: Named): boolean;
}

export function readShortName(name: string): ShortName | undefined {
  const [, member, own, domain = "", group = "", kind] = SHORT_NAME.exec(name) ?? [];
  if (own === undefined) return undefined;
  const isOwn = ({ id, role = "*" }: Named): boolean =>
    searchDomainOf(id, kind === "role" ? role : undefined, role) === domain;
  const isInGroup = ({ id }: Named): boolean =>
    searchDomainOf(id, undefined) === domain.replace(/\.team-\w+/, "");
  const label = dnsLabelOf(`${group}/${own}`);
  return { label, member, isOwn, matches: kind === "role" ? isOwn : isInGroup };
}
