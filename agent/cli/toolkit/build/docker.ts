/** Builds, inspects and pushes images with the user's `docker` command. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { Build } from "../../../../worker/protocol/image-build.ts";
import { isObject } from "../../../../worker/protocol/wire/descriptor.ts";
import { nearest } from "../../../../worker/std/nearest.ts";
import { errnoOf } from "../../../containerizer/host/files.ts";
import { type CommandContext, fail } from "../command.ts";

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
  readonly hasHealthCheck: boolean;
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

export async function buildImage(
  context: CommandContext,
  build: BuildCommand,
): Promise<BuiltImage> {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-build-"));
  try {
    const args = ["build", `--iidfile=${join(folder, "id")}`, ...build.args];
    await docker(context, args, { ...build, stdout: "shown" });
    const id = readFileSync(join(folder, "id"), "utf8").trim();
    const inspected = await docker(context, ["image", "inspect", id]).catch(() =>
      fail("the builder did not load the image into Docker; set BUILDX_BUILDER=default"),
    );
    const [image] = JSON.parse(inspected);
    const layers: string[] = image.RootFS.Layers ?? [];
    const config = JSON.stringify({
      os: image.Os,
      architecture: image.Architecture,
      config: Object.fromEntries(SETTINGS.map((name) => [name, image.Config?.[name] || undefined])),
      rootfs: { type: "layers", diff_ids: layers },
    });
    const hasHealthCheck = (image.Config?.Healthcheck?.Test?.length ?? 0) > 1;
    return { id, config, layers, hasHealthCheck };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the image's name in the registry, by digest. */
export async function pushImage(
  context: CommandContext,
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

/** Returns the standard output, unless `stdout` is a file descriptor for it. */
export async function docker(
  { terminal, environment }: CommandContext,
  args: readonly string[],
  { cwd, input, stdout }: Partial<BuildCommand> & { readonly stdout?: number | "shown" } = {},
): Promise<string> {
  const child = spawn("docker", args, {
    cwd,
    // An attestation has a timestamp, which would give each build a new digest in a registry.
    env: { BUILDX_NO_DEFAULT_ATTESTATIONS: "1", ...environment },
    stdio: ["pipe", typeof stdout === "number" ? stdout : "pipe", "pipe"],
  });
  // The exit code reports a program that ended before it read.
  child.stdin?.on("error", () => {}).end(input);
  let output = "";
  child.stderr?.on("data", (bytes: Buffer) => terminal.err(bytes));
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    if (stdout === "shown") terminal.err(Buffer.from(text));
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
