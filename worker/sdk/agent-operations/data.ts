/** The data that is lost with an agent. */

import { INGRESS_SERVICE } from "../../protocol/agents/router.ts";
import { printable } from "../../protocol/files/file-name.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { allPages } from "../pages.ts";
import { counterpartOf } from "../volume-operations/replace.ts";

export interface AgentData {
  /** The services' volumes, without the copies that a move or a restore has replaced. */
  readonly volumes: readonly Volume[];
  /** Those copies. After a restore, one may have data that the volume in use lacks. */
  readonly detached: readonly Volume[];
  /** The persistence IDs of other frameworks' volumes. Known only while the agent is listed. */
  readonly foreign: readonly string[];
  /** The backup repositories that services with a copy here have at a path of their machine. */
  readonly repositories: readonly string[];
}

export async function dataOn(operator: Operator, agent: string): Promise<AgentData> {
  const all = await allPages<"volumes", Volume>("volumes", (page) =>
    operator.volumes.list({ ...page, agent }),
  );
  const { get_agents } = await operator.ask({ type: "GET_AGENTS" });
  const listed = get_agents?.agents?.find(({ agent_info }) => agent_info.id?.value === agent);
  // Caddy's volume is no longer listed while it is being destroyed.
  const isOurs = (id: string): boolean =>
    all.some((it) => it.id === id) || id.startsWith(`${INGRESS_SERVICE.slice(1)}.`);
  const ids = (listed?.total_resources ?? []).flatMap(({ disk }) => disk?.persistence?.id ?? []);
  return {
    volumes: all.filter((it) => it.recovery),
    detached: all.filter((it) => !it.recovery && it.state === "detached"),
    foreign: ids.filter((id) => !isOurs(id)),
    repositories: await repositoriesOf(operator, all),
  };
}

/** A move leaves a repository behind, so the users of a detached copy's successor count too. */
async function repositoriesOf(operator: Operator, here: readonly Volume[]): Promise<string[]> {
  const volumes = [...here];
  const detached = here.filter(({ state }) => state === "detached");
  for (const service of new Set(detached.map((it) => it.service))) {
    const others = await allPages<"volumes", Volume>("volumes", (page) =>
      operator.volumes.list({ ...page, service }),
    );
    volumes.push(...others.filter((it) => counterpartOf(it, detached)));
  }
  const users = new Map<string, string[]>();
  for (const id of new Set(volumes.flatMap((it) => it.shared_by ?? it.service))) {
    const found = await operator.services.get(id).catch(unlessMissing);
    const path = found?.definition.rimrock.backup?.repository;
    if (path?.startsWith("/")) users.set(path, [...(users.get(path) ?? []), id]);
  }
  return [...users].map(([path, ids]) => printable(`${path} (${ids.join(", ")})`));
}

export function unlessMissing(cause: unknown): undefined {
  if (!SchedulerError.is(cause, "NOT_FOUND")) throw cause;
}

/** One sentence for each loss, which continues "this gives up". */
export function lossesOf({
  volumes,
  detached,
  foreign,
  repositories,
}: AgentData): readonly string[] {
  return [
    ...volumes.map((it) => `the volume ${it.name} of ${it.service}. ${it.recovery}`),
    ...detached.map((it) => `the detached volume ${it.name}, which ${it.service} no longer uses.`),
    ...foreign.map((id) => `the volume ${id} of another framework, which may be its only copy.`),
    ...repositories.map((it) => `the backups in ${it}, unless other machines mount that path.`),
  ].map((it) => printable(it));
}

/**
 * Lists the data that removing the agent with the ID `agentId` would give up, and how to keep each.
 * Every item continues "this gives up".
 */
export async function listAgentLosses(
  operator: Operator,
  agentId: string,
): Promise<readonly string[]> {
  return lossesOf(await dataOn(operator, agentId));
}
