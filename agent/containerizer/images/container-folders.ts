/**
 * A container's directory in the store, `<store>/containers/<id>/`:
 *
 *   upper, work   overlayfs' writable layer and work directory
 *   box, run      see `root-change.ts`; with an OCI runtime, `run` is its bundle
 *   root.json     the layers in use and the image's settings for commands; written first
 */

import { chmodSync, existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { constants, hostname as machineName } from "node:os";
import { join } from "node:path";
import { unkeptWarning, unmountedVolumes } from "../../../worker/protocol/files/project-files.ts";
import { IGNORE_IMAGE_USER } from "../../../worker/protocol/runs/interactive-run.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { fileError, ignoreErrors, readIfExists } from "../../system/files.ts";
import { SYSTEM_PATH } from "../../system/programs.ts";
import type {
  ContainerId,
  ContainerSpec,
  ContainerTermination,
  ImageLayer,
  LaunchError,
  RootFileSystem,
} from "../containerizer.ts";
import { parseJson, strings, text } from "../docker/json.ts";
import { DOCKER_SANDBOX } from "../docker/spec.ts";
import { handOver } from "../hand-over.ts";
import { BOX_FOLDERS, makeToolbox, rootOf } from "../supervisor/root-change.ts";
import { accountIn, groupIdsIn, homeIn, type ImageAccount } from "./accounts.ts";
import { commandOf, forRuntime } from "./command.ts";
import { addDockerFiles, asInDocker, runtimeFor, withWritableVolumes } from "./docker-defaults.ts";
import { withFilledVolumes } from "./fill-volumes.ts";
import { LayeredTree, makeImplied, makeMountPoint } from "./layered-tree.ts";
import type { ImageConfig } from "./manifest.ts";
import { type HostMount, hostMountsOf } from "./program-files.ts";
import type { OciRuntime, StopSignal } from "./spec.ts";
import type { ImageStore, StoredImage } from "./store.ts";
import type { ImageSupport } from "./support.ts";
import {
  type Launching,
  mountPointsOf,
  withImageVolumes,
  withPreparedParts,
} from "./volume-parts.ts";

/** The content of root.json. */
interface RootRecord {
  readonly image: string;
  readonly diffIds: readonly string[];
  readonly sandboxDirectory: string;
  readonly workingDirectory: string;
  readonly user: string;
  readonly env: readonly string[];
  readonly stopSignal?: string;
  readonly sparesChildren: boolean;
  /** The one that started it, which nested commands must use too. */
  readonly runtime?: OciRuntime;
  /** Where `forRuntime` looks for a command that is not in the image. */
  readonly mounts?: readonly HostMount[];
  /** Set if it runs with Docker's defaults: the groups that each of its commands gets. */
  readonly dockerGroupIds?: readonly number[];
}

export class ContainerFolders {
  readonly #store: ImageStore;
  readonly #support: Pick<ImageSupport, "runtime">;
  #toolbox: string | undefined;

  constructor(store: ImageStore, support: Pick<ImageSupport, "runtime">) {
    this.#store = store;
    this.#support = support;
  }

  /** Creates the container's root, and returns the spec to launch it with. */
  async make(
    asked: ContainerSpec,
    image: StoredImage,
    { warn, signal }: Pick<Launching, "warn" | "signal">,
  ): Promise<Result<ContainerSpec, LaunchError>> {
    const { volumes: imageVolumePaths = [] } = image.config;
    const spec = withImageVolumes(asked, imageVolumePaths);
    const config = overridden(image.config, spec);
    const layers = this.#store.layersOf(image);
    const unusable = (why: string): Result<never, LaunchError> =>
      err({ code: "IMAGE_FAILED", image: image.name, why });
    if (layers === undefined)
      return unusable("a layer was removed from the agent's image store; try again");
    const runtime = runtimeFor(spec, this.#support.runtime);
    if (!runtime.ok) return runtime;
    const defaults = runtime.value && spec.image?.overrides?.dockerDefaults;
    const command = commandOf(spec, config);
    if (!command.ok) return unusable(command.error);
    const tree = new LayeredTree(layers);
    const groups = defaults && groupIdsIn(tree, defaults.groups);
    if (groups?.ok === false) return unusable(groups.error);
    const account = accountIn({ user: spec.user, imageUser: config.user, tree });
    if (!account.ok) return unusable(account.error);
    const { containerId } = spec;
    const folder = this.#store.containerFolder(containerId);
    // It must be in use, because recovery has removed any leftovers.
    if (existsSync(folder)) return err({ code: "CONTAINER_EXISTS", containerId });
    const workingDirectory =
      config.workingDirectory || spec.image?.defaultDirectory || DOCKER_SANDBOX;
    const record = {
      ...recordOf(spec, image.name, { ...config, workingDirectory }),
      runtime: runtime.value,
      mounts: runtime.value && !defaults ? hostMountsOf(spec) : undefined,
      dockerGroupIds: groups?.value,
    };
    try {
      this.#fill(folder, record);
      this.#toolbox ??= makeToolbox(this.#store.directory);
      await handOver(spec, account.value);
    } catch (cause) {
      return err(fileError("make", folder, cause));
    }
    const prepared = await withPreparedParts(spec, {
      tree,
      folder,
      account: account.value,
      warn,
      signal,
    });
    if (!prepared.ok) return prepared;
    const mounted = defaults
      ? withWritableVolumes(prepared.value, imageVolumePaths)
      : prepared.value;
    const filled = await withFilledVolumes(tree, mounted, folder);
    if (!filled.ok) return filled;
    const place = { tree, upper: join(folder, "upper") };
    const made = makeUpper(place, { layers, directory: config.workingDirectory });
    if (!made.ok) return unusable(made.error);
    if (defaults) addDockerFiles(place);
    const unkept = unkeptWarning(unmountedVolumes(imageVolumePaths, mountPointsOf(spec)));
    if (unkept !== undefined) warn(unkept);
    const root = { folder, toolbox: this.#toolbox, layers, workingDirectory, imageVolumePaths };
    const environment = environmentOf(spec.environment, config, homeIn(tree, account.value));
    const given = { ...filled.value, command: command.value, environment };
    return inRoot(given, { ...root, account: account.value }, { record, tree });
  }

  /** Adapts a nested container's spec to its parent's root, if the parent has an image. */
  inside(outer: ContainerId, spec: ContainerSpec): Result<ContainerSpec, LaunchError> {
    const folder = this.#store.containerFolder(outer);
    const record = readRecord(folder);
    if (record === undefined) return ok(spec);
    const tree = new LayeredTree(this.#store.layersOf({ config: record }) ?? []);
    const imageUser = spec.environment[IGNORE_IMAGE_USER] ? "" : record.user;
    const account = accountIn({ user: spec.user, imageUser, tree });
    if (!account.ok) return err({ code: "IMAGE_FAILED", image: record.image, why: account.error });
    const own = inContainer(record.sandboxDirectory, spec.sandboxDirectory);
    // A session starts in the parent's working directory, other containers in their sandbox.
    const workingDirectory = own === DOCKER_SANDBOX ? record.workingDirectory : own;
    const environment = environmentOf(spec.environment, record, homeIn(tree, account.value));
    const mapped = Object.entries(environment).map(([name, value]) => {
      const isPath = name === "MESOS_SANDBOX" || name === "MESOS_DIRECTORY";
      const seen = isPath && value === spec.sandboxDirectory;
      return [name, seen ? own : value] as const;
    });
    const root = { folder, toolbox: "", layers: [], workingDirectory, account: account.value };
    return inRoot({ ...spec, environment: Object.fromEntries(mapped) }, root, { record, tree });
  }

  /** It has a name only if the container's image names a signal that Node can send. */
  stopSignal(id: ContainerId): StopSignal {
    const record = ignoreErrors(() => readRecord(this.#store.containerFolder(id)));
    const given = record?.stopSignal?.toUpperCase() ?? "";
    const found = Object.entries(constants.signals).find(([name, number]) =>
      [name, name.slice("SIG".length), String(number)].includes(given),
    );
    const isMainOnly = record?.dockerGroupIds !== undefined;
    return { name: found?.[0], sparesChildren: record?.sparesChildren, isMainOnly };
  }

  /** Removes the folder when the container has ended. */
  removeAfter(id: ContainerId, ended: Promise<ContainerTermination>): void {
    void ended.then(() => this.remove(id)).catch(() => {});
  }

  async remove(id: string): Promise<void> {
    const folder = this.#store.containerFolder(id);
    // Most containers have no image.
    if (existsSync(folder)) await this.#store.discard(folder);
  }

  /** The images and layers that containers use. */
  used(): { readonly images: ReadonlySet<string>; readonly layers: ReadonlySet<string> } {
    const records = this.#store
      .containers()
      .flatMap((id) => readRecord(this.#store.containerFolder(id)) ?? []);
    return {
      images: new Set(records.map(({ image }) => image)),
      layers: new Set(records.flatMap(({ diffIds }) => diffIds)),
    };
  }

  #fill(folder: string, record: RootRecord): void {
    mkdirSync(folder, { mode: 0o700 });
    const path = join(folder, "root.json");
    writeFileSync(`${path}.new`, JSON.stringify(record), { mode: 0o600 });
    renameSync(`${path}.new`, path);
    makeRootFolder(folder);
  }
}

/** Creates the directories in a container's `folder`. Throws file system errors. */
export function makeRootFolder(folder: string): void {
  for (const name of ["upper", "work", "box", BOX_FOLDERS.run]) mkdirSync(join(folder, name));
  mkdirSync(rootOf({ folder }));
  // `upper` sets the mode of the container's root, so override the agent's umask.
  chmodSync(join(folder, "upper"), 0o755);
  chmodSync(join(folder, BOX_FOLDERS.run), 0o700);
}

/** Prepares the writable layer. `directory`: the working directory, or empty. */
function makeUpper(
  place: { readonly tree: LayeredTree; readonly upper: string },
  { layers, directory }: { readonly layers: readonly ImageLayer[]; readonly directory: string },
): Result<void, string> {
  const implied = makeImplied(place, layers);
  if (!implied.ok || directory === "") return implied;
  const resolved = place.tree.resolve(directory);
  // A copy in the writable layer would hide the directory's extended attributes.
  if (!("why" in resolved) && resolved.found?.kind === "FOLDER") return ok(undefined);
  const made = makeMountPoint(place, directory, { kind: "FOLDER" });
  return made.ok ? ok(undefined) : err(`cannot create the working directory: ${made.error}`);
}

/** Completes the spec of a container, or of a nested one, with what its record says. */
function inRoot(
  spec: ContainerSpec,
  root: RootFileSystem & { readonly account: ImageAccount },
  { record, tree }: { readonly record: RootRecord; readonly tree: LayeredTree },
): Result<ContainerSpec, LaunchError> {
  const { runtime, dockerGroupIds, sandboxDirectory, image, mounts = [] } = record;
  if (runtime === undefined) return ok({ ...spec, root });
  if (dockerGroupIds !== undefined)
    return ok(asInDocker(spec, { ...root, runtime }, dockerGroupIds));
  const { workingDirectory } = root;
  const command = forRuntime(spec, { tree, sandboxDirectory, workingDirectory, mounts });
  if (!command.ok) return err({ code: "IMAGE_FAILED", image, why: command.error });
  return ok({ ...spec, command: command.value, root: { ...root, runtime } });
}

/** The image's settings as `docker run` would change them. */
function overridden(config: ImageConfig, { image, hostname }: ContainerSpec): ImageConfig {
  if (image?.overrides === undefined) return config;
  const { entrypoint, workdir, user, stopSignal = config.stopSignal } = image.overrides;
  const program = entrypoint === undefined ? config.entrypoint : [entrypoint].filter(Boolean);
  return {
    ...config,
    entrypoint: program,
    cmd: entrypoint === undefined ? config.cmd : [],
    workingDirectory: workdir ?? (config.workingDirectory || "/"),
    user: user || config.user,
    env: [`HOSTNAME=${hostname ?? machineName()}`, ...config.env],
    stopSignal,
  };
}

function recordOf(spec: ContainerSpec, image: string, config: ImageConfig): RootRecord {
  const { diffIds, workingDirectory, user, env, stopSignal } = config;
  const { sandboxDirectory } = spec;
  const stopping = { stopSignal, sparesChildren: spec.image?.overrides !== undefined };
  return { image, diffIds, sandboxDirectory, workingDirectory, user, env, ...stopping };
}

/** A path in the sandbox as the container sees it. */
function inContainer(sandbox: string, path: string): string {
  return path.startsWith(`${sandbox}/`)
    ? `${DOCKER_SANDBOX}${path.slice(sandbox.length)}`
    : DOCKER_SANDBOX;
}

/** Undefined if the container has no image. Throws if the record is unreadable. */
function readRecord(folder: string): RootRecord | undefined {
  const content = readIfExists(join(folder, "root.json"));
  if (content === undefined) return undefined;
  const record = parseJson(content) ?? {};
  return {
    image: text(record.image) ?? "",
    diffIds: strings(record.diffIds),
    sandboxDirectory: text(record.sandboxDirectory) ?? "",
    workingDirectory: text(record.workingDirectory) ?? "/",
    user: text(record.user) ?? "",
    env: strings(record.env),
    stopSignal: text(record.stopSignal),
    sparesChildren: record.sparesChildren === true,
    // Written by `#fill`, and renamed into place.
    runtime: record.runtime as RootRecord["runtime"],
    mounts: record.mounts as RootRecord["mounts"],
    dockerGroupIds: record.dockerGroupIds as RootRecord["dockerGroupIds"],
  };
}

/** The task's variables override the image's. */
function environmentOf(
  asked: Readonly<Record<string, string>>,
  { env }: Pick<ImageConfig, "env">,
  home: string,
): Readonly<Record<string, string>> {
  const own = env.flatMap((variable): [string, string][] => {
    const equals = variable.indexOf("=");
    return equals < 1 ? [] : [[variable.slice(0, equals), variable.slice(equals + 1)]];
  });
  return { PATH: SYSTEM_PATH, HOME: home, ...Object.fromEntries(own), ...asked };
}
