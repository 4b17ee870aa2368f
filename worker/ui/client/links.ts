/** The addresses of pages. Every view is its URL. */

import type { TaskRecord } from "../../protocol/records/records.ts";
import { withParameters } from "../../sdk/paths.ts";

/** `/c/NAME`, or nothing for the cluster of this host name. Tests have no location. */
export const PREFIX = /^\/c\/[a-z0-9-]+(?=\/)/.exec(globalThis.location?.pathname ?? "")?.[0] ?? "";
export const HOME = `${PREFIX}/ui/`;

/** A list takes the filters of its search: `pageLink("tasks", { state: "faulty" })`. */
export function pageLink(page: string, parameters: object = {}): string {
  return withParameters(HOME + page, parameters);
}

export function agentLink(id: string, parameters?: object): string {
  return pageLink(`agents/${encodeURIComponent(id)}`, parameters);
}

export function frameworkLink(id: string, parameters?: object): string {
  return pageLink(`frameworks/${encodeURIComponent(id)}`, parameters);
}

/** A service's id is a path, and begins with a slash. */
export function serviceLink(id: string, parameters?: object): string {
  return pageLink(`services${id.split("/").map(encodeURIComponent).join("/")}`, parameters);
}

/** The group that contains a service, which has a page like it. Empty at the top level. */
export function projectIdOf(serviceId: string): string {
  return serviceId.slice(0, serviceId.lastIndexOf("/"));
}

export function jobLink(name: string, parameters?: object): string {
  return pageLink(`jobs/${encodeURIComponent(name)}`, parameters);
}

export function teamLink(name: string, parameters?: object): string {
  return pageLink(`teams/${encodeURIComponent(name)}`, parameters);
}

/** All teams' waiting work. A `claimRef` opens one entry. */
export function waitingLink(claim?: string): string {
  return pageLink("teams", { tab: "waiting", claim });
}

/** Where the address of a page that Teams replaced leads. Undefined for any other address. */
export function movedLink({ pathname, search, searchParams }: URL): string | undefined {
  const page = pathname.slice(HOME.length).replace(/\/$/, "");
  const [role, claim] = [searchParams.get("role"), searchParams.get("claim") || undefined];
  if (page === "sharing") return pageLink("teams") + search;
  if (page === "roles") return role ? teamLink(role, { tab: "settings" }) : pageLink("teams");
  if (page === "queue") return role ? teamLink(role, { claim }) : waitingLink(claim);
  return undefined;
}

/** Stands for the form. Every run's id has a suffix. */
export const NEW_RUN = "new";

export function runLink(id: string): string {
  return pageLink(`runs/${encodeURIComponent(id)}`);
}

export type TaskTab = "log" | "files" | "terminal" | "definition";

export function taskLink(
  {
    id,
    run,
    framework,
  }: Pick<TaskRecord, "id" | "run"> & { readonly framework: { readonly id: string } },
  tab?: TaskTab,
): string {
  return pageLink(`tasks/${encodeURIComponent(framework.id)}/${encodeURIComponent(id)}`, {
    run,
    tab,
  });
}
