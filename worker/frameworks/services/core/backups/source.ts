/** Finds what a backup copies. */

import {
  instancesOf,
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { persistenceId } from "../../../../sdk/placement/reservations.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import { findShared } from "../facts/shared-volumes.ts";
import { holdUntilMs } from "../facts/writers.ts";
import { isServing, mayHaveData } from "../rows/instance-facts.ts";
import type { Definition } from "../rows.ts";
import { instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";

export interface Source {
  readonly agentId?: string;
  readonly volumeIds?: readonly string[];
  /** The running task in which the backup's command can run. */
  readonly taskId?: string;
}

/** One entry for each series that the service has, or would have with backups. */
export function membersOf({ spec, stoppedCount = 0 }: Definition): readonly (number | undefined)[] {
  if (!spec.rimrock.set || !isResident(spec)) return [undefined];
  return [...Array(instancesOf(spec) || stoppedCount).keys()];
}

/** The error is a clause. */
export function sourceOf(state: State, spec: RunSpec, member?: number): Result<Source, string> {
  const instances = instancesOfService(state, spec.id).filter(
    (it) => !isResident(spec) || (it.member === member && mayHaveData(it)),
  );
  const running = instances.find((it) => isServing(it) && !it.lostSinceMs);
  const instance = running ?? instances.find(({ goal }) => goal === "RUNNING") ?? instances[0];
  const ids = new Set(instance?.reservation?.volumeIds);
  let site: { agentId: string; hostname?: string } | undefined = instance?.site;
  for (const { name } of sharedVolumesOf(spec)) {
    const row = findShared(state, spec, name);
    if (!row || row.pending) return err(`the volume '${name}' has not been created yet`);
    ids.add(persistenceId(row.id, name));
    site = row;
  }
  if (!site || (isResident(spec) && !instance)) return err("its volumes have not been created yet");
  const agent = state.agents.get(site.agentId);
  if (!agent || agent.isLost) return err(`its volumes' agent ${site.hostname} is unreachable`);
  const chosen = spec.rimrock.backup?.volumes;
  return ok({
    agentId: site.agentId,
    volumeIds: [...ids].filter((id) => chosen?.some((name) => id.endsWith(`#${name}`)) ?? true),
    taskId: running?.launch?.tasks[0]?.id,
  });
}

/** Like `sourceOf`, if a backup can start now. */
export function readySourceOf(
  state: State,
  spec: RunSpec,
  member?: number,
): Result<Source, string> {
  if (holdUntilMs(state) !== undefined)
    return err("the agents have yet to report which copy of its volumes is current");
  const source = sourceOf(state, spec, member);
  return source.ok && spec.rimrock.backup?.command && !source.value.taskId
    ? err("the backup's command needs a ready instance")
    : source;
}
