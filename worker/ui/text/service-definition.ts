/** The parts of a service's definition that its page shows, alike for apps and pods. */

import { isPod, isResident, type RunSpec, schedulingOf } from "../../protocol/services/run-spec.ts";
import { formatCount } from "../../std/readable.ts";
import { shellLine } from "../../std/shell-words.ts";

export interface Program {
  /** In a pod. */
  readonly container?: string;
  readonly image: string | undefined;
  /** Empty if the image's own command runs. */
  readonly command: string;
}

export function programsOf(spec: RunSpec): readonly Program[] {
  if (!isPod(spec))
    return [{ image: spec.container?.docker?.image, command: spec.cmd ?? shellLine(spec.args) }];
  return spec.containers.map(({ name, image, exec }) => ({
    container: name,
    image: image?.id,
    command: exec?.command.shell ?? shellLine(exec?.command.argv ?? []),
  }));
}

export function kindText(spec: RunSpec): string {
  const { set, everyAgent, pool } = spec.rimrock;
  const kinds = [
    isPod(spec) && "pod",
    set && "set",
    everyAgent && "on every machine",
    pool && "autoscaled",
  ];
  return kinds.filter(Boolean).join(", ");
}

export function updateText(spec: RunSpec): string {
  if (spec.rimrock.step) return "A step: runs once when it or a dependent service changes";
  const { minimumHealthCapacity: least, maximumOverCapacity: extra } = schedulingOf(spec).upgrade;
  const { canaries, rollBack, everyAgent, set } = spec.rimrock;
  const isInPlace = everyAgent || set !== undefined || isResident(spec);
  const percent = (fraction: number) => `${Math.round(fraction * 100)}%`;
  const parts = [
    isInPlace
      ? "In place: an instance stops before it is updated"
      : `Rolling: at least ${percent(least)} healthy, up to ${percent(extra)} extra`,
    canaries > 0 && `${formatCount(canaries, "canary", "canaries")} first`,
    !rollBack && "no automatic rollback",
  ];
  return parts.filter(Boolean).join(", ");
}

/** The path and source of each mount that is neither a persistent volume nor a secret. */
export function otherMountsOf(spec: RunSpec): readonly (readonly [string, string])[] {
  if (isPod(spec)) {
    return spec.volumes
      .filter(({ persistent, secret }) => !persistent && secret === undefined)
      .map(({ name, host }) => [name, host ? `Host path ${host}` : "Temporary directory"]);
  }
  const volumes = spec.container?.volumes ?? [];
  const isPersistent = (path: string) =>
    volumes.some(({ containerPath, persistent }) => persistent && containerPath === path);
  return volumes.flatMap(({ containerPath, hostPath, external, shared, mode }) => {
    const source = external
      ? `Docker volume ${external.name}`
      : shared
        ? `Shared volume ${shared.name}`
        : hostPath && `${isPersistent(hostPath) ? "Persistent volume" : "Host path"} ${hostPath}`;
    return source
      ? [[containerPath, mode === "RO" ? `${source}, read-only` : source] as const]
      : [];
  });
}
