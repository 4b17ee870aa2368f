/** The mounts of `--shared-dirs` (security.md#shared-directories). */

import { builtInOfPrincipal, DIRECT_RUN_PREFIX } from "../../../worker/api/built-ins.ts";
import { confinementOf } from "../../../worker/protocol/tasks/isolation.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import type { VolumeMount } from "../../containerizer/containerizer.ts";
import type { Launch } from "../../core/effect.ts";
import { hasImage } from "../../core/mesos-image.ts";

/** Services get none, because images of servers often keep their own files in /data or /home. */
export function sharedMounts(
  { framework, task }: Launch,
  directories: readonly string[],
): readonly VolumeMount[] {
  const builtIn = builtInOfPrincipal(framework.principal);
  // Any framework can take such a name, but only the master grants a tenant `isSharing`.
  const isRun = builtIn === "runs" || framework.name.startsWith(DIRECT_RUN_PREFIX);
  if (directories.length === 0 || (!isRun && builtIn !== "jobs")) return [];
  const confinement = confinementOf(task);
  // Without an image, only a confined task lacks write access to the host. With one, a tenant
  // could be root, or any user of the image's own /etc/passwd.
  const isMounted = hasImage(task.container) ? !confinement : confinement?.isSharing;
  if (!isMounted) return [];
  const own = (task.container?.volumes ?? []).map(({ container_path }) => container_path);
  return (
    directories
      .filter((path) => !own.some((other) => isWithin(other, path) || isWithin(path, other)))
      // Not HOST, which would need an entry in the allow list that nested containers inherit.
      .map((path) => ({ containerPath: path, readOnly: false, source: { kind: "AGENT", path } }))
  );
}
