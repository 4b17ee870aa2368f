/** Words about projects. A service's project is the group that contains it. */

import type { ListedService } from "../../protocol/services/answers.ts";
import { isPod, type RunSpec } from "../../protocol/services/run-spec.ts";
import { secretVersionsIn } from "../../protocol/services/secret-uses.ts";
import { isComposeLabel } from "../../protocol/services/volumes.ts";
import type { Settings } from "../../sdk/ingress/tunnel.ts";

export function isFromCompose({ labels }: Pick<ListedService, "labels">): boolean {
  return Object.keys(labels).some(isComposeLabel);
}

export type ServiceEdit = "variable" | "instances" | "rollback";

/** What the next `apply` of an unchanged file does to a change that was made in the UI. */
export function applyNote(service: Pick<ListedService, "labels">, edit: ServiceEdit): string {
  const isCompose = isFromCompose(service);
  if (edit === "instances" && !isCompose)
    return "If this service comes from a file that sets instances, the next rimrock apply of it undoes this. A file without instances keeps the count.";
  const lead = isCompose
    ? "The next rimrock apply of the Compose file undoes this"
    : "If this service comes from a file, the next rimrock apply of it undoes this";
  const effects: Readonly<Record<ServiceEdit, string>> = {
    variable: "it restores the file's variables, and removes all others",
    instances: "it returns to the file's deploy.replicas or scale, or to 1 if the file sets none",
    rollback: "it deploys what the file says again",
  };
  return `${lead}: ${effects[edit]}. To keep the change, edit the file too.`;
}

/** `users` are the services that get the secret. Only a Compose file can hold a secret's value. */
export function secretApplyNote(name: string, users: readonly RunSpec[]): string {
  return users.some((it) => !isPod(it) && secretVersionsIn(it).has(name))
    ? "The next rimrock apply of the Compose file undoes this: it stores the value of the secret's file or variable again. To keep the change, edit that too."
    : "The next rimrock apply of this project keeps the new value. If another project's Compose file provides the secret, applying that one undoes this.";
}

export interface Domain {
  readonly url: string;
  readonly service: string;
}

export function domainsOf(services: readonly ListedService[]): readonly Domain[] {
  return services.flatMap(({ id, urls = [] }) => urls.map((url) => ({ url, service: id })));
}

/** Who provides a URL's certificate. Without `ingress`, there is none that the user may see. */
export function certificateText(url: string, ingress: Settings | undefined): string {
  if (!url.startsWith("https:")) return "No certificate (plain HTTP)";
  if (ingress === undefined) return "From the proxy in front of the cluster";
  const { agent, email, directory = "Let's Encrypt", certificates } = ingress;
  if (agent === undefined) return "From Cloudflare";
  const ordered = `Caddy orders and renews it with ${directory}`;
  if (!certificates) return ordered;
  const own = `Your own (${certificates.replaceAll(",", ", ")})`;
  return email ? `${own} if that covers the host; otherwise ${ordered}` : own;
}
