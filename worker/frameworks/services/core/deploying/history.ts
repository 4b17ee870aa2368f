/** Deployments that have ended. Each stays while it is among the last of one of its services. */

import type { Identity } from "../../../../api/identity.ts";
import { ROOT } from "../../model/ids.ts";
import type { Deployment, PastDeployment, Version } from "../rows.ts";
import { affectedIds, seesScopes } from "../selectors.ts";
import type { State } from "../state.ts";
import { storedVersions, VERSIONS_KEPT } from "./versions.ts";

/** A past deployment has an `outcome`. */
export function findDeployment(
  state: State,
  caller: Identity,
  id: string,
): Deployment | PastDeployment | undefined {
  const { history, historyKeys } = state.cold;
  const found = state.deployments.get(id) ?? history.get(historyKeys.get(id) ?? "");
  return found && seesScopes(caller, found) ? found : undefined;
}

export interface HistoryRequest {
  /** Only the deployments of these services. */
  readonly serviceIds?: readonly string[];
  /** The version of the last deployment on the page before. */
  readonly before?: Version;
  readonly limit: number;
}

/** Newest first. */
export function pastDeployments(
  state: State,
  caller: Identity,
  { serviceIds, before, limit }: HistoryRequest,
): readonly PastDeployment[] {
  const { history, historyKeys } = state.cold;
  const versions =
    serviceIds === undefined
      ? history.keys({ after: before, order: "DESCENDING", limit: Math.max(limit, 1_000) })
      : [...new Set(serviceIds.flatMap((id) => storedVersions(historyKeys, id)))]
          .filter((it) => before === undefined || it < before)
          .sort()
          .reverse();
  const found: PastDeployment[] = [];
  for (const version of versions) {
    if (found.length >= limit) break;
    const past = history.get(version);
    if (past !== undefined && seesScopes(caller, past)) found.push(past);
  }
  return found;
}

export function recordDeployment(state: State, past: PastDeployment): void {
  const { history, historyKeys } = state.cold;
  const { version } = past;
  history.put(version, past);
  historyKeys.put(past.id, version);
  const dropped = shelvesOf(past).flatMap((id) => {
    historyKeys.put(`${id} ${version}`, version);
    const old = storedVersions(historyKeys, id, VERSIONS_KEPT + 1).slice(VERSIONS_KEPT);
    for (const each of old) historyKeys.delete(`${id} ${each}`);
    return old;
  });
  dropUnlisted(state, dropped);
}

/** Drops those of the deployments that no service lists any more. */
export function dropUnlisted(state: State, versions: readonly Version[]): void {
  const { history, historyKeys } = state.cold;
  for (const version of new Set(versions)) {
    const past = history.get(version);
    if (!past || shelvesOf(past).some((id) => historyKeys.get(`${id} ${version}`))) continue;
    history.delete(version);
    historyKeys.delete(past.id);
  }
}

/** The root lists the deployments that changed no service. */
function shelvesOf(deployment: Deployment): readonly string[] {
  return deployment.steps.length === 0 ? [ROOT] : affectedIds(deployment);
}
