/** Finds the device nodes that an OCI runtime is to create in a container. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type {
  DockerDefaults,
  HostDevice,
} from "../../../../worker/protocol/docker/docker-defaults.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { ignoreErrors } from "../../../system/files.ts";
import type { LaunchError } from "../../containerizer.ts";
import { numbersOf } from "../controllers/devices.ts";
import type { DeviceFile } from "../space/device-folder.ts";
import type { OciDevice } from "./config.ts";

/** A container has its own. */
const NOT_SHARED = ["pts", "ptmx", "console", "shm", "mqueue"].map((name) => `/dev/${name}`);
const ALL: HostDevice = { hostPath: "/dev", path: "/dev", access: "rwm" };

/** `assigned`: its GPUs and CDI devices. `asked`: those that it names by their paths. */
export function ociDevices(
  assigned: readonly DeviceFile[],
  asked: DockerDefaults | undefined,
): Result<readonly OciDevice[], LaunchError> {
  const found = asked?.isPrivileged ? [...nodesAt(ALL)] : [];
  for (const device of asked?.devices ?? []) {
    const nodes = nodesAt(device);
    const why = "this machine has no such device; load its driver, or add a constraint";
    if (nodes.length === 0) return err({ code: "NOT_SUPPORTED", what: device.hostPath, why });
    found.push(...nodes);
  }
  for (const { name, path: hostPath, access = "rwm" } of assigned) {
    const nodes = nodesAt({ hostPath, path: `/dev/${name}`, access });
    const why = `${hostPath} is not a device`;
    if (nodes.length === 0) return err({ code: "NOT_SUPPORTED", what: `/dev/${name}`, why });
    found.push(...nodes);
  }
  return ok([...new Map(found.map((device) => [device.path, device])).values()]);
}

/** Follows a symlink only at the top, as in /dev/serial/by-id. A device may vanish meanwhile. */
function nodesAt({ hostPath, path, access }: HostDevice): readonly OciDevice[] {
  const stat = ignoreErrors(() => statSync(hostPath));
  if (stat?.isDirectory()) {
    return (ignoreErrors(() => readdirSync(hostPath, { withFileTypes: true })) ?? [])
      .filter((entry) => !entry.isSymbolicLink() && !NOT_SHARED.includes(join(path, entry.name)))
      .flatMap(({ name }) =>
        nodesAt({ hostPath: join(hostPath, name), path: join(path, name), access }),
      );
  }
  const type = stat?.isBlockDevice() ? "b" : stat?.isCharacterDevice() ? "c" : undefined;
  if (stat === undefined || type === undefined) return [];
  const [major, minor] = numbersOf(stat.rdev);
  const { uid, gid, mode } = stat;
  return [{ path, type, major, minor, fileMode: mode & 0o777, uid, gid, access }];
}
