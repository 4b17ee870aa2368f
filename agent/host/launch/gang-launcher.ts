/**
 * Starts a gang's member through the launcher (`agent/gang-launcher`). Containers see neither the
 * agent's program nor, with an image, its Node, so they get a read-only folder with copies:
 *
 *   <work directory>/launcher/<hash>/main.mjs      the program
 *   <work directory>/launcher/<hash>/step.mjs      the program behind a Slurm job's `srun`
 *   <work directory>/launcher/<hash>/step          a shell script that starts it
 *   <work directory>/launcher/<hash>/node, lib…    Node and its libraries, once a task needs them
 *
 * Folders of other releases stay until the members that an earlier process started have ended.
 */
import { createHash, randomUUID } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { chmod, copyFile, mkdir, open, readdir, rename, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { LAUNCHER_PATH } from "../../../worker/protocol/agents/launcher.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { shellQuoted } from "../../../worker/std/shell-words.ts";
import type { ContainerSpec } from "../../containerizer/containerizer.ts";
import { DOCKER_SANDBOX } from "../../containerizer/docker/spec.ts";
import { isSecretVolume } from "../../core/secret-volumes.ts";
import { errnoOf, withFile } from "../../system/files.ts";

/** The text of the launcher's bundle, put in by the bundler (`dev/bundle.mjs`). */
declare const RIMROCK_GANG_LAUNCHER: string | undefined;
declare const RIMROCK_SLURM_STEP: string | undefined;
// The bundler would put in another copy wherever else one of these names stood.
const launcherText = (): string =>
  typeof RIMROCK_GANG_LAUNCHER === "string" ? RIMROCK_GANG_LAUNCHER : "";
const stepText = (): string => (typeof RIMROCK_SLURM_STEP === "string" ? RIMROCK_SLURM_STEP : "");

/** Every container without an image sees these as they are on the host. */
const SYSTEM_FOLDER = /^\/(?:usr|bin|nix)\//;
const LOADER = /\/ld-[^/]*$/;

export function hasGangLauncher({ container }: mesos.TaskInfo): boolean {
  const volumes = container?.volumes ?? [];
  return volumes.some((it) => isSecretVolume(it) && it.container_path === LAUNCHER_PATH);
}

/** The error is a sentence for the task's status. */
export async function withGangLauncher(
  spec: ContainerSpec,
  workDirectory: string,
): Promise<Result<ContainerSpec, string>> {
  const { command, image, docker } = spec;
  if (launcherText() === "")
    return err("this agent was built without the launcher; install a release of rimrock-agent");
  if (docker !== undefined)
    return err("the launcher does not support Docker containers; use a container of type MESOS");
  if (command.value === "")
    return err("the launcher cannot run an image's default command; specify a command");
  const program = launcherText();
  const folder = join(workDirectory, "launcher", folderName());
  const main = join(folder, "main.mjs");
  let node: readonly string[];
  try {
    await makeFolder(folder);
    await place(main, (path) => writeFile(path, program));
    node = await nodeFor(folder, { hasImage: image !== undefined });
  } catch (cause) {
    return err(`cannot copy the launcher to ${folder}: ${errnoOf(cause)}`);
  }
  const sandbox = image === undefined ? spec.sandboxDirectory : DOCKER_SANDBOX;
  const own = command.shell
    ? ["/bin/sh", "sh", "-c", command.value]
    : [command.value, ...command.arguments];
  const argv = [...node, main, JSON.stringify(node), sandbox, "member", ...own];
  return ok({
    ...spec,
    command: { shell: false, value: argv[0] ?? "", arguments: argv },
    agentFolders: [...(spec.agentFolders ?? []), { path: folder, readOnly: true }],
  });
}

/** Returns the folder that the job must see. The error is a sentence for the task's status. */
export async function placeSlurmStep(
  workDirectory: string,
): Promise<Result<{ readonly folder: string; readonly script: string }, string>> {
  if (stepText() === "")
    return err("this agent was built without srun; install a release of rimrock-agent");
  const program = stepText();
  const folder = join(workDirectory, "launcher", folderName());
  const [main, script] = [join(folder, "step.mjs"), join(folder, "step")];
  if (existsSync(script)) return ok({ folder, script });
  try {
    await makeFolder(folder);
    await place(main, (path) => writeFile(path, program));
    // The job pays for this process's memory.
    const node = [...(await nodeFor(folder, { hasImage: false })), "--max-semi-space-size=1"];
    await place(script, (path) => writeFile(path, stepScript(node, main)));
  } catch (cause) {
    return err(`cannot copy srun to ${folder}: ${errnoOf(cause)}`);
  }
  return ok({ folder, script });
}

/**
 * A job's `ulimit -v` is meant for its tasks, which get it from what `srun` has recorded. Under
 * a hard limit, Node must do without the space that it reserves for compiled code and for malloc.
 */
function stepScript(node: readonly string[], main: string): string {
  const exec = (...flags: string[]) =>
    `exec ${[...node, ...flags, main].map(shellQuoted).join(" ")} "$@"`;
  // Without the second flag, Node 22 and older print a warning. Later ones lack it.
  const isOld = Number.parseInt(process.versions.node, 10) <= 22;
  return `ulimit -Sv unlimited 2>/dev/null && ${exec()}
ulimit -Sv "$(ulimit -Hv)"; export MALLOC_ARENA_MAX=1
${exec("--jitless", ...(isOld ? ["--no-expose-wasm"] : []))}
`;
}

async function makeFolder(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  for (const path of [dirname(folder), folder]) await chmod(path, 0o755);
}

/** Call this when only members of this process run. The error is a sentence for the log. */
export async function removeOldLaunchers(workDirectory: string): Promise<Result<void, string>> {
  const parent = join(workDirectory, "launcher");
  if (!existsSync(parent)) return ok(undefined);
  const own = folderName();
  try {
    for (const name of await readdir(parent))
      if (name !== own) await rm(join(parent, name), { recursive: true, force: true });
    return ok(undefined);
  } catch (cause) {
    return err(`cannot delete old copies of the gang launcher in ${parent}: ${errnoOf(cause)}`);
  }
}

let ownFolderName: string | undefined;

function folderName(): string {
  ownFolderName ??= createHash("sha256")
    .update(process.version + process.execPath)
    .update(launcherText())
    .update(stepText())
    .digest("hex")
    .slice(0, 16);
  return ownFolderName;
}

/** The argv that starts Node inside the container. */
async function nodeFor(
  folder: string,
  { hasImage }: { readonly hasImage: boolean },
): Promise<readonly string[]> {
  const { execPath } = process;
  if (!hasImage && SYSTEM_FOLDER.test(execPath) && statSync(execPath).mode & 0o001)
    return [execPath];
  const node = join(folder, "node");
  // This is the running file, even if an update has replaced the one at `execPath`.
  await place(node, (path) => copyFile("/proc/self/exe", path));
  const libraries = loadedLibraries();
  for (const library of libraries)
    await place(join(folder, basename(library)), (path) => copyFile(library, path));
  const loader = libraries.find((library) => LOADER.test(library));
  if (loader === undefined) return [node];
  return [join(folder, basename(loader)), "--library-path", folder, node];
}

/** By the names under which the loader found them. */
function loadedLibraries(): readonly string[] {
  // Otherwise the report looks up the name of every peer.
  Object.assign(process.report, { excludeNetwork: true });
  const report = process.report.getReport();
  const found = "sharedObjects" in report ? report.sharedObjects : [];
  return Array.isArray(found) ? found.filter((path) => path.startsWith("/")) : [];
}

/** Creates a file that every user can read and run, unless it exists. It appears whole. */
async function place(path: string, write: (path: string) => Promise<void>): Promise<void> {
  if (existsSync(path)) return;
  const fresh = `${path}.${randomUUID()}`;
  try {
    await write(fresh);
    await chmod(fresh, 0o755);
    // After a power cut, an empty file would never be replaced.
    await withFile(open(fresh), (file) => file.sync());
    await rename(fresh, path);
  } finally {
    await rm(fresh, { force: true });
  }
}
