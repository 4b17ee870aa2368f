/**
 * A container's part of the store, `<store>/containers/<id>/`:
 *
 *   upper, work   what the container changes of its image, as overlayfs wants it
 *   box, run      see `root-change.ts`
 *   root.json     what the container stands on, and how commands run in it; written first
 */
import { chmodSync, existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type {
  ContainerCommand,
  ContainerId,
  ContainerSpec,
  ContainerTermination,
  LaunchError,
} from "../containerizer.ts";
import { parseJson, strings, text } from "../docker/json.ts";
import { DOCKER_SANDBOX } from "../docker/spec.ts";
import { handOver } from "../hand-over.ts";
import { fileError, readIfExists } from "../host/files.ts";
import { SYSTEM_PATH } from "../host/programs.ts";
import { BOX_FOLDERS, makeToolbox } from "../supervisor/root-change.ts";
import { accountIn } from "./accounts.ts";
import { LayeredTree, makeImplied, makeMountPoint } from "./layered-tree.ts";
import type { ImageConfig } from "./manifest.ts";
import type { ImageStore, StoredImage } from "./store.ts";

/** What is remembered of a container while its folder is there. */
interface RootRecord {
  readonly image: string;
  readonly diffIds: readonly string[];
  readonly sandboxDirectory: string;
  readonly workingDirectory: string;
  readonly user: string;
  readonly env: readonly string[];
}

export class ContainerFolders {
  readonly #store: ImageStore;
  #toolbox: string | undefined;

  constructor(store: ImageStore) {
    this.#store = store;
  }

  /** The container as it is to be launched, in a file system of its own. */
  async make(spec: ContainerSpec, image: StoredImage): Promise<Result<ContainerSpec, LaunchError>> {
    const { config } = image;
    const layers = this.#store.layersOf(image);
    const unusable = (why: string): Result<never, LaunchError> =>
      err({ code: "IMAGE_FAILED", image: image.name, why });
    if (layers === undefined) return unusable("a layer of it has gone from the store; try again");
    const command = commandOf(spec.command, config);
    if (!command.ok) return unusable(command.error);
    const tree = new LayeredTree(layers);
    const account = accountIn({ user: spec.user, imageUser: config.user, tree });
    if (!account.ok) return unusable(account.error);
    const { containerId } = spec;
    const folder = this.#store.containerFolder(containerId);
    // Somebody stands on it: what an earlier process left has gone by now.
    if (existsSync(folder)) return err({ code: "CONTAINER_EXISTS", containerId });
    const workingDirectory = config.workingDirectory || DOCKER_SANDBOX;
    const { diffIds, user, env } = config;
    const { sandboxDirectory } = spec;
    const record = { image: image.name, diffIds, sandboxDirectory, workingDirectory, user, env };
    try {
      this.#fill(folder, record);
      this.#toolbox ??= makeToolbox(this.#store.directory);
      await handOver(spec, account.value);
    } catch (cause) {
      return err(fileError("make", folder, cause));
    }
    const place = { tree, upper: join(folder, "upper") };
    const implied = makeImplied(place, layers);
    if (!implied.ok) return unusable(implied.error);
    if (config.workingDirectory !== "") {
      const found = makeMountPoint(place, workingDirectory, { kind: "FOLDER" });
      const isRoot = /^\/+$/.test(workingDirectory);
      if (!found.ok && !isRoot) return unusable(`its working directory: ${found.error}`);
    }
    const toolbox = this.#toolbox;
    const root = { folder, toolbox, layers, workingDirectory, account: account.value };
    const environment = environmentOf(spec.environment, config);
    return ok({ ...spec, command: command.value, environment, root });
  }

  /** `spec` in the root that the container `outer` has; as it is, if that has the machine's. */
  inside(outer: ContainerId, spec: ContainerSpec): Result<ContainerSpec, LaunchError> {
    const folder = this.#store.containerFolder(outer);
    const record = readRecord(folder);
    if (record === undefined) return ok(spec);
    const tree = new LayeredTree(this.#store.layersOf({ config: record }) ?? []);
    const account = accountIn({ user: spec.user, imageUser: record.user, tree });
    if (!account.ok) return err({ code: "IMAGE_FAILED", image: record.image, why: account.error });
    const own = inContainer(record.sandboxDirectory, spec.sandboxDirectory);
    // A session begins where the container's command did; what has a sandbox of its own, there.
    const workingDirectory = own === DOCKER_SANDBOX ? record.workingDirectory : own;
    const environment = environmentOf(spec.environment, record);
    const mapped = Object.entries(environment).map(([name, value]) => {
      const isPath = name === "MESOS_SANDBOX" || name === "MESOS_DIRECTORY";
      const seen = isPath && value === spec.sandboxDirectory;
      return [name, seen ? own : value] as const;
    });
    const root = { folder, toolbox: "", layers: [], workingDirectory, account: account.value };
    return ok({ ...spec, environment: Object.fromEntries(mapped), root });
  }

  /** Removes the folder when the container has ended. */
  leaveWith(id: ContainerId, ended: Promise<ContainerTermination>): void {
    void ended.then(() => this.remove(id)).catch(() => {});
  }

  async remove(id: string): Promise<void> {
    await this.#store.discard(this.#store.containerFolder(id));
  }

  /** What containers stand on. */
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
    for (const name of ["upper", "work", "box", BOX_FOLDERS.run]) mkdirSync(join(folder, name));
    // The container's root has its mode and owner; against the agent's umask.
    chmodSync(join(folder, "upper"), 0o755);
    chmodSync(join(folder, BOX_FOLDERS.run), 0o700);
  }
}

/** A path in the sandbox as the container sees it. */
function inContainer(sandbox: string, path: string): string {
  return path.startsWith(`${sandbox}/`)
    ? `${DOCKER_SANDBOX}${path.slice(sandbox.length)}`
    : DOCKER_SANDBOX;
}

/** Undefined: the container has no image. Throws what cannot be told. */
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
  };
}

/**
 * What an image says of the command, and what the task says. Pure. Source: Mesos'
 * docs/container-image.md, "Docker Runtime Isolator": its table of shell, value and arguments
 * against entrypoint and cmd.
 *
 * The error is a clause.
 */
function commandOf(
  asked: ContainerCommand,
  { entrypoint, cmd }: Pick<ImageConfig, "entrypoint" | "cmd">,
): Result<ContainerCommand, string> {
  if (asked.shell || asked.value !== "") return ok(asked);
  // Arguments are the task's own word on what comes behind the entrypoint: cmd gives way.
  const given = asked.arguments;
  const [first, ...rest] = entrypoint.length > 0 ? entrypoint : cmd.slice(0, 1);
  if (first === undefined) return err("it names no command, and neither does the task");
  const otherwise = entrypoint.length > 0 ? cmd : cmd.slice(1);
  const words = [...rest, ...(given.length > 0 ? given : otherwise)];
  return ok({ shell: false, value: first, arguments: [first, ...words] });
}

/** The task's variables go before the image's. */
function environmentOf(
  asked: Readonly<Record<string, string>>,
  { env }: Pick<ImageConfig, "env">,
): Readonly<Record<string, string>> {
  const own = env.flatMap((variable): [string, string][] => {
    const equals = variable.indexOf("=");
    return equals < 1 ? [] : [[variable.slice(0, equals), variable.slice(equals + 1)]];
  });
  return { PATH: SYSTEM_PATH, ...Object.fromEntries(own), ...asked };
}
