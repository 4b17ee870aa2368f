/** Without mounts, the tasks of a group share a folder through a symlink in each sandbox. */

import { err, ok, type Result } from "../../../worker/std/result.ts";
import { linkBeneath, namesOf } from "../cgroups/space/beneath.ts";
import { sandboxSource } from "../cgroups/space/volumes.ts";
import type { LaunchError, VolumeMount } from "../containerizer.ts";
import type { Preparation } from "../supervisor/isolation.ts";

/** A symlink cannot be read-only, or lie outside the sandbox. */
export function isLinkable({ source, readOnly, containerPath }: VolumeMount): boolean {
  return source.kind === "GROUP" && !readOnly && Boolean(namesOf(containerPath)?.length);
}

/** All volumes of the spec are linkable. */
export function linkGroupVolumes({
  spec,
  account,
}: Pick<Preparation, "spec" | "account">): Result<void, LaunchError> {
  for (const volume of spec.volumes ?? []) {
    const { containerPath } = volume;
    const refused = (why: string) =>
      err<LaunchError>({ code: "VOLUME_REFUSED", containerPath, why });
    const source = sandboxSource({ spec, account }, volume);
    if (!source.ok) return refused(source.error);
    const link = { target: source.value.path, account };
    const linked = linkBeneath(spec.sandboxDirectory, namesOf(containerPath) ?? [], link);
    if (!linked.ok)
      return refused(`cannot create the symlink in the task's sandbox: ${linked.error}`);
  }
  return ok(undefined);
}
