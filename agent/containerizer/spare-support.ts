/** Finds out whether tasks on spare CPUs can be kept from slowing down the CPUs' owners. */
import { existsSync } from "node:fs";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { writeCgroupFile } from "./cgroups/cgroup-file.ts";
import { trialName } from "./cgroups/cgroups.ts";
import { detectHierarchy, directoryOf, type Hierarchy } from "./cgroups/hierarchy.ts";
import { SpareParent } from "./cgroups/spare-parent.ts";
import { isSystemdTree, systemdVersion } from "./cgroups/systemd-scope.ts";
import { createCgroup, removeCgroup } from "./cgroups/tree.ts";
import type { ContainerizerName } from "./composing.ts";
import { type ContainerizerOptions, describeLaunchError } from "./containerizer.ts";
import { Engine } from "./docker/engine.ts";
import { listOf } from "./docker/json.ts";
import type { MesosContainerizerKind } from "./index.ts";

interface Choice {
  readonly containerizers: readonly ContainerizerName[];
  readonly containerizer: MesosContainerizerKind;
  readonly isolation: Pick<ContainerizerOptions, "isolation">;
  readonly docker: { readonly socketPath: string };
}

/** The first with `CPUWeight=idle`. */
const SYSTEMD_MIN = 252;

/** The error is a clause. */
export async function findSpareParent(
  { containerizers, containerizer, isolation, docker }: Choice,
  log?: (line: string) => void,
): Promise<Result<SpareParent, string>> {
  if (containerizers.includes("mesos")) {
    if (containerizer !== "cgroups") return err("the agent needs --containerizer cgroups");
    if (isolation.isolation?.has("cgroups/cpu") === false)
      return err("the agent needs cgroups/cpu in --isolation");
  }
  if (process.geteuid?.() !== 0) return err("the agent does not run as root");
  const found = detectHierarchy();
  if (!found.ok) return err(found.error.why);
  const hierarchy = found.value;
  const tried = await tryIdle(hierarchy);
  if (!tried.ok) return tried;
  if (isSystemdTree(hierarchy) && (await systemdVersion()) < SYSTEMD_MIN)
    return err(`idle cgroups need systemd ${SYSTEMD_MIN} or later`);
  const driver = containerizers.includes("docker")
    ? await dockerDriver(docker.socketPath, hierarchy)
    : ok(undefined);
  return driver.ok ? ok(new SpareParent(hierarchy, { dockerDriver: driver.value, log })) : driver;
}

async function tryIdle(hierarchy: Hierarchy): Promise<Result<void, string>> {
  const name = `rimrock-spare-${trialName()}`;
  const created = createCgroup(hierarchy, name);
  const directory = directoryOf(hierarchy, "cpu", name);
  const written = created.ok ? writeCgroupFile(directory, "cpu.idle", 1) : created;
  await removeCgroup(hierarchy, name);
  if (written.ok) return written;
  const isMissing = created.ok && written.error.errno === "ENOENT";
  return err(isMissing ? "cpu.idle needs Linux 5.15 or later" : describeLaunchError(written.error));
}

/** Fails unless the daemon can put containers into the agent's idle cgroup. */
async function dockerDriver(
  socketPath: string,
  hierarchy: Hierarchy,
): Promise<Result<string, string>> {
  const operation = "report its cgroup driver";
  const info = await new Engine(socketPath).json({ method: "GET", path: "/info", operation });
  if (!info.ok) return err(describeLaunchError(info.error));
  const { CgroupDriver: driver, SecurityOptions } = info.value;
  const refuse = (why: string) => err(`${why}; to do without Docker, use --containerizers mesos`);
  if (listOf(SecurityOptions).includes("name=rootless")) return refuse("Docker is rootless");
  if (!seesWholeTree(hierarchy))
    return refuse("the agent runs in a container, whose cgroups Docker may not share");
  if (driver === "cgroupfs" || (driver === "systemd" && isSystemdTree(hierarchy)))
    return ok(driver);
  return refuse(`Docker uses the cgroup driver '${driver}' with cgroup v${hierarchy.version}`);
}

/** Only the real root has the first file, and only the real root lacks the second. */
function seesWholeTree(hierarchy: Hierarchy): boolean {
  const has = (file: string): boolean => existsSync(directoryOf(hierarchy, "cpu", file));
  return hierarchy.version === 1 ? has("release_agent") : !has("cgroup.type");
}
