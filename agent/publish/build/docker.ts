/** Builds, inspects and pushes images with the user's `docker` command. */

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { Build } from "../../../worker/protocol/files/image-build.ts";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { fail } from "../../../worker/sdk/operation.ts";
import { nearest } from "../../../worker/std/nearest.ts";
import type { Json } from "../../containerizer/docker/json.ts";
import { errnoOf } from "../../system/files.ts";
import type { LocalContext } from "../context.ts";

const isScalar = (value: unknown): boolean => value !== null && typeof value !== "object";

/** Each returns a flag's values, or false for a field of another shape. */
const SHAPES = {
  "a string": (value: unknown) => isScalar(value) && [value],
  "true or false": (value: unknown) => typeof value === "boolean" && [value],
  "a list of strings": (value: unknown) => Array.isArray(value) && value.every(isScalar) && value,
  "a map of strings": (value: unknown) =>
    isObject(value) &&
    Object.values(value).every(isScalar) &&
    Object.entries(value).map((pair) => pair.join("=")),
};

const FIELDS = new Map<string, readonly [keyof typeof SHAPES, string?]>(
  Object.entries({
    context: ["a string"],
    dockerfile: ["a string"],
    dockerfileInline: ["a string"],
    args: ["a map of strings", "build-arg"],
    target: ["a string", "target"],
    platform: ["a string", "platform"],
    labels: ["a map of strings", "label"],
    additionalContexts: ["a map of strings", "build-context"],
    network: ["a string", "network"],
    shmSize: ["a string", "shm-size"],
    secrets: ["a list of strings", "secret"],
    ssh: ["a list of strings", "ssh"],
    extraHosts: ["a list of strings", "add-host"],
    cacheFrom: ["a list of strings", "cache-from"],
    cacheTo: ["a list of strings", "cache-to"],
    tags: ["a list of strings", "tag"],
    ulimits: ["a list of strings", "ulimit"],
    entitlements: ["a list of strings", "allow"],
    noCache: ["true or false", "no-cache"],
    pull: ["true or false", "pull"],
  } as const satisfies Record<keyof Build, unknown>),
);

/** What decides how a container runs. The rest differs between builds and Docker's versions. */
const SETTINGS = ["Env", "Entrypoint", "Cmd", "WorkingDir", "User", "StopSignal", "Volumes"];

/** Its tags start with their time in milliseconds. */
const TEMPORARY_REPOSITORY = "rimrock-build";
/** An older tag belongs to a command that was killed. */
const TAG_LIFETIME_MS = 24 * 3_600_000;

export interface BuildCommand {
  readonly args: readonly string[];
  readonly cwd: string;
  readonly input: string | undefined;
}

export interface BuiltImage {
  /** In the local Docker. */
  readonly id: string;
  /** An OCI image configuration, as JSON. */
  readonly config: string;
  /** The digests of the uncompressed layers. */
  readonly layers: readonly string[];
  /** All of Docker's `Config`. */
  readonly settings: Json;
  /** Like `linux/amd64`. */
  readonly platform: string;
  /** Where it was pulled from or pushed to, like `redis@sha256:…`. */
  readonly repoDigests: readonly string[];
}

/** Validates the field `build`. */
export function readBuild(
  given: unknown,
  folder: string,
  refuse: (why: string) => never,
): BuildCommand {
  const build = typeof given === "string" ? { context: given } : given;
  if (!isObject(build)) refuse("build: must be a folder, or an object such as {context: ./web}");
  const args = Object.entries(build).flatMap(([field, value]) => {
    const [shape, flag] = FIELDS.get(field) ?? [];
    if (shape === undefined) {
      const meant = nearest(field, [...FIELDS.keys()]);
      refuse(`build.${field}: is not a known field${meant ? `; did you mean '${meant}'?` : ""}`);
    }
    const values = SHAPES[shape](value) || refuse(`build.${field}: must be ${shape}`);
    return flag ? values.map((each) => `--${flag}=${each}`) : [];
  });
  const [written = ".", file, input] = [
    build.context,
    build.dockerfile,
    build.dockerfileInline,
  ].map((value) => value?.toString());
  if (file && input) refuse("build: give either 'dockerfile' or 'dockerfileInline'");
  const isRemote = /^(?:\w+:\/\/|git@)/.test(written);
  const context = isRemote ? written : resolve(folder, written);
  if (!isRemote && !statSync(context, { throwIfNoEntry: false })?.isDirectory())
    refuse(`build: ${context} is not a folder; name the one that contains the Dockerfile`);
  if (file) args.push(`--file=${isRemote ? file : resolve(context, file)}`);
  return { args: [...args, ...(input ? ["--file=-"] : []), context], cwd: resolve(folder), input };
}

/** Builds images, which stay in the local Docker at least until `close`. */
export class Builder {
  readonly #context: LocalContext;
  readonly #tags = new Set<string>();

  constructor(context: LocalContext) {
    this.#context = context;
  }

  async build(build: BuildCommand): Promise<BuiltImage> {
    // The build itself repeats this command's warnings and errors.
    const help = docker(this.#context, ["build", "--help"], { stderr: "ignore" }).catch(() => "");
    const isBuildx = (await help).includes("--load");
    const name = await (isBuildx ? this.#buildTagged(build) : this.#buildUntagged(build));
    return imageIn(await docker(this.#context, ["image", "inspect", name]));
  }

  /** Removes the temporary tags. A failure must not stop a deployment, or hide another error. */
  async close(): Promise<void> {
    if (this.#tags.size === 0) return;
    try {
      const list = ["image", "ls", "--format={{.Tag}}", TEMPORARY_REPOSITORY];
      const unused = (await docker(this.#context, list))
        .split("\n")
        .filter(
          (tag) => this.#tags.has(tag) || Date.now() - Number.parseInt(tag, 10) > TAG_LIFETIME_MS,
        )
        .map((tag) => `${TEMPORARY_REPOSITORY}:${tag}`);
      // Without --force, a container of the same image would keep its tag.
      if (unused.length > 0)
        await docker(this.#context, ["rmi", "--force", "--no-prune", ...unused]);
    } catch {
      this.#context.onWarning?.(
        `temporary tags remain; see: docker image ls ${TEMPORARY_REPOSITORY}`,
      );
    }
  }

  /** With containerd's image store, buildx before 0.36 reports an ID that Docker cannot find. */
  async #buildTagged(build: BuildCommand): Promise<string> {
    const tag = `${Date.now()}-${randomUUID()}`;
    this.#tags.add(tag);
    const name = `${TEMPORARY_REPOSITORY}:${tag}`;
    await this.#run(build, ["--load", `--tag=${name}`]);
    return name;
  }

  /** Other builders use their images as their cache, and removing a tag would delete its image. */
  async #buildUntagged(build: BuildCommand): Promise<string> {
    const folder = mkdtempSync(join(tmpdir(), "rimrock-build-"));
    try {
      await this.#run(build, [`--iidfile=${join(folder, "id")}`]);
      return readFileSync(join(folder, "id"), "utf8").trim();
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  async #run(build: BuildCommand, flags: readonly string[]): Promise<void> {
    await docker(this.#context, ["build", ...flags, ...build.args], { ...build, stdout: "shown" });
  }
}

/** Undefined also if this computer has no Docker, or its daemon is not running. */
export async function findLocalImage(
  context: LocalContext,
  name: string,
): Promise<BuiltImage | undefined> {
  const inspecting = docker(context, ["image", "inspect", name], { stderr: "ignore" });
  return await inspecting.then(imageIn, () => undefined);
}

function imageIn(inspected: string): BuiltImage {
  const [image] = JSON.parse(inspected);
  const layers: string[] = image.RootFS.Layers ?? [];
  const config = JSON.stringify({
    os: image.Os,
    architecture: image.Architecture,
    config: Object.fromEntries(SETTINGS.map((name) => [name, image.Config?.[name] || undefined])),
    rootfs: { type: "layers", diff_ids: layers },
  });
  const [platform, repoDigests] = [`${image.Os}/${image.Architecture}`, image.RepoDigests ?? []];
  return { id: image.Id, config, layers, settings: image.Config ?? {}, platform, repoDigests };
}

/** Returns the image's name in the registry, by digest. */
export async function pushImage(
  context: LocalContext,
  id: string,
  repository: string,
): Promise<string> {
  // Registries delete untagged images, which a rollback may need.
  const tagged = `${repository}:rimrock-${id.slice(-12)}`;
  await docker(context, ["tag", id, tagged]);
  const output = await docker(context, ["push", tagged], { stdout: "shown" });
  const [, digest] = /digest: (sha256:[\da-f]{64})/.exec(output) ?? [];
  return `${repository}@${digest ?? fail(`docker push did not print the digest of ${tagged}`)}`;
}

interface DockerOptions extends Partial<BuildCommand> {
  readonly stdout?: number | "shown";
  readonly stderr?: "ignore";
}

/** Returns the standard output, unless `stdout` is a file descriptor for it. */
export async function docker(
  context: LocalContext,
  args: readonly string[],
  { cwd, input, stdout, stderr }: DockerOptions = {},
): Promise<string> {
  const child = spawn("docker", args, {
    cwd,
    detached: context.isDetached,
    // An attestation has a timestamp, which would give each build a new digest in a registry.
    env: { BUILDX_NO_DEFAULT_ATTESTATIONS: "1", ...context.environment },
    stdio: ["pipe", typeof stdout === "number" ? stdout : "pipe", stderr ?? "pipe"],
  });
  // The exit code reports a program that ended before it read.
  child.stdin?.on("error", () => {}).end(input);
  let output = "";
  child.stderr?.on("data", (bytes: Buffer) => context.onOutput?.(bytes));
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    if (stdout === "shown") context.onOutput?.(Buffer.from(text));
  });
  const [code] = await once(child, "close").catch((cause) =>
    fail(
      `'build' needs the docker command, which cannot be started (${errnoOf(cause)}); see https://docs.docker.com/get-docker/`,
    ),
  );
  return code === 0
    ? output
    : fail(`docker ${args[0]} failed, so nothing was changed; see its output above`);
}
