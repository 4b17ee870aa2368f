/**
 * The persistent volumes that resources name. Source: operation/reservations.ts,
 * semantics.md#sandboxes.
 */
import { IMAGE_VOLUMES } from "../../worker/protocol/files/project-files.ts";
import type { SharedVolume } from "../../worker/protocol/rimrock/sharing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { VolumePart } from "../containerizer/images/spec.ts";
import { type VolumeName, volumeKey } from "./rows.ts";

/** A volume as one task or executor gets it. */
export interface MountedVolume extends VolumeName {
  /** Where it appears in the sandbox. */
  readonly containerPath: string;
  readonly readOnly: boolean;
  /** Other tasks are using it, so its owner must not change. */
  readonly isInUse: boolean;
  /** It belongs to a group of services, and is not among the task's resources. */
  readonly isShared?: true;
  /** Set if the container gets only a part of it, or nothing from the image. */
  readonly part?: Pick<VolumePart, "subPath" | "noCopy" | "archive">;
}

/** In order, without duplicates. By default every volume counts as in use. */
export function volumesOf(
  resources: readonly mesos.Resource[] | undefined,
  isInUse: (key: string) => boolean = () => true,
): readonly MountedVolume[] {
  const volumes = new Map<string, MountedVolume>();
  for (const resource of resources ?? []) {
    const persistenceId = resource.disk?.persistence?.id;
    if (persistenceId === undefined) continue;
    const containerPath = resource.disk?.volume?.container_path ?? "";
    const readOnly = resource.disk?.volume?.mode === "RO";
    const name = { role: roleOf(resource), persistenceId };
    const key = volumeKey(name);
    volumes.set(key, { ...name, containerPath, readOnly, isInUse: isInUse(key) });
  }
  return [...volumes.values()];
}

/** With its shared volumes, once for each path. */
export function volumesOfTask(
  task: mesos.TaskInfo,
  isInUse: (key: string) => boolean = () => true,
): readonly MountedVolume[] {
  const shared = (task.rimrock_terms?.shared_volumes ?? []).map((it): MountedVolume => {
    const name = { role: it.role, persistenceId: it.id };
    const mount = { containerPath: it.path, readOnly: it.read_only };
    return { ...name, ...mount, isInUse: isInUse(volumeKey(name)), isShared: true, ...partOf(it) };
  });
  return [...volumesOf(task.resources, isInUse), ...shared];
}

function partOf(volume: SharedVolume): Pick<MountedVolume, "part"> {
  const { path, sub_path: subPath = "", no_copy: noCopy = false, archive: name } = volume;
  if (subPath === "" && !noCopy && path !== IMAGE_VOLUMES) return {};
  const { archive_version: version = "", is_seeded: isSeeded } = volume;
  const archive = name === undefined ? undefined : { name, version, isSeeded };
  return { part: { subPath, noCopy, archive } };
}

/** The innermost reservation's role, in either format. */
function roleOf({ reservations, role }: mesos.Resource): string {
  return reservations?.at(-1)?.role ?? role ?? "*";
}
