/** Volumes of type SECRET. The shell makes a file of each, so no containerizer knows of them. */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";

export function isSecretVolume({ source }: mesos.Volume): boolean {
  return source?.type === "SECRET";
}

/** The volumes that are left to the containerizer. */
export function plainVolumes({ volumes = [] }: mesos.ContainerInfo): readonly mesos.Volume[] {
  return volumes.filter((volume) => !isSecretVolume(volume));
}

/** The sentence says what the task has to change; undefined: nothing. */
export function secretVolumeObstacle({ volumes = [] }: mesos.ContainerInfo): string | undefined {
  const taken = new Set(["stdout", "stderr"]);
  for (const { container_path: path } of volumes.filter(isSecretVolume)) {
    const names = path.split("/").filter((name) => name !== "" && name !== ".");
    if (names.length === 0 || names.includes("..") || path.includes("\0")) {
      return `the secret at '${path}' needs a file path that does not contain '..'`;
    }
    const normal = (path.startsWith("/") ? "/" : "") + names.join("/");
    if (taken.has(normal))
      return `the secret at '${path}' would replace another file; choose another path`;
    taken.add(normal);
  }
  return undefined;
}
