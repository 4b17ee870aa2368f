/**
 * Parses manifests, indexes and image configurations. Docker's schema 2 and OCI differ only in
 * names. Sources:
 * https://github.com/opencontainers/image-spec (manifest.md, image-index.md, config.md),
 * https://distribution.github.io/distribution/spec/manifest-v2-2/
 */

import { createHash } from "node:crypto";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { type Json, listOf, objectOf, parseJson, strings, text } from "../docker/json.ts";
import { type Platform, rankOf } from "./platforms.ts";

export interface Descriptor {
  /** Like "sha256:…". */
  readonly digest: string;
  readonly size: number;
}

export type Manifest =
  | { readonly kind: "IMAGE"; readonly config: Descriptor; readonly layers: readonly Descriptor[] }
  /** The entries that may run here, best first; never empty. */
  | { readonly kind: "INDEX"; readonly candidates: readonly Candidate[] };

/** An image, or a nested index. */
export interface Candidate extends Descriptor {
  /** The index names its platform. Otherwise only its configuration does. */
  readonly isSure: boolean;
}

/** An image's settings for its containers. */
export interface ImageConfig {
  /** NAME=value. */
  readonly env: readonly string[];
  readonly entrypoint: readonly string[];
  readonly cmd: readonly string[];
  readonly workingDirectory: string;
  /** `user[:group]`, names or numbers; empty: root. */
  readonly user: string;
  /** As the image writes it: `SIGQUIT`, `QUIT` or `3`. */
  readonly stopSignal?: string;
  /** The paths of its `VOLUME`s. Earlier releases did not store them. */
  readonly volumes?: readonly string[];
  /** Digests of the uncompressed layers, bottom layer first. */
  readonly diffIds: readonly string[];
}

export const MANIFEST_TYPES = [
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
] as const;

const DIGEST = /^sha256:[0-9a-f]{64}$/;
/** Far above Docker's own limit of 127. */
const LAYERS_MAX = 500;

/** The error is a clause. */
export function parseManifest(
  content: string,
  platforms: readonly Platform[],
): Result<Manifest, string> {
  const manifest = parseJson(content);
  if (manifest === undefined) return err("the image manifest is not valid JSON");
  if (manifest.schemaVersion === 1) {
    return err(
      "the image manifest uses the obsolete schema 1; rebuild and push the image with a current tool",
    );
  }
  if (Array.isArray(manifest.manifests)) return chooseFrom(manifest.manifests, platforms);
  const config = descriptor(manifest.config);
  const layers = listOf(manifest.layers).map(descriptor);
  if (config === undefined || layers.includes(undefined) || layers.length > LAYERS_MAX) {
    return err("the image manifest does not list its configuration and layers by sha256 digest");
  }
  const known = layers.flatMap((layer) => (layer === undefined ? [] : [layer]));
  return ok({ kind: "IMAGE", config, layers: known });
}

/** Entries that are not images (signatures, attestations) are marked so, or lack a platform. */
function chooseFrom(
  entries: readonly unknown[],
  platforms: readonly Platform[],
): Result<Manifest, string> {
  const seen: string[] = [];
  const found: (Candidate & { readonly rank: number })[] = [];
  for (const entry of entries) {
    const { platform: given, mediaType } = objectOf(entry);
    const at = descriptor(entry);
    const isKnown = mediaType === undefined || MANIFEST_TYPES.some((type) => type === mediaType);
    if (at === undefined || !isKnown) continue;
    const platform = given === undefined ? undefined : platformIn(objectOf(given));
    const rank = platform === undefined ? platforms.length : rankOf(platform, platforms);
    if (platform !== undefined && platform.os !== "unknown") seen.push(nameOf(platform));
    if (rank !== undefined) found.push({ ...at, rank, isSure: platform !== undefined });
  }
  const [first] = found;
  if (first === undefined) return err(notMadeFor(platforms, seen));
  // The sort is stable, so the first of equal entries wins.
  const candidates = found.toSorted((one, other) => one.rank - other.rank);
  return ok({ kind: "INDEX", candidates });
}

export function notMadeFor(platforms: readonly Platform[], made: readonly string[]): string {
  const [best] = platforms;
  // Omit the variant: no image has to be built for a CPU level.
  const wanted = best === undefined ? "this machine" : `${best.os}/${best.architecture}`;
  return `the image is not available for ${wanted}; available platforms: ${made.join(", ") || "none"}`;
}

function platformIn({ os, architecture, variant }: Json): Platform {
  return {
    os: text(os) ?? "linux",
    architecture: text(architecture) ?? "",
    variant: text(variant) ?? "",
  };
}

function nameOf({ os, architecture, variant }: Platform): string {
  return [os, architecture, variant].filter((part) => part !== "").join("/");
}

/** Why an image's configuration matches none of `platforms`, as a clause. */
export function configObjection(
  content: string,
  platforms: readonly Platform[],
): string | undefined {
  const read = parseJson(content);
  if (read === undefined || text(read.architecture) === undefined)
    return "the artifact is not a container image";
  const platform = platformIn(read);
  const runs = rankOf(platform, platforms) !== undefined;
  return runs ? undefined : notMadeFor(platforms, [nameOf(platform)]);
}

/** `layers`: the number in its manifest. The error is a clause. */
export function parseConfig(content: string, layers: number): Result<ImageConfig, string> {
  const read = parseJson(content);
  if (read === undefined) return err("the image configuration is not valid JSON");
  const { os, rootfs, config } = read;
  if (text(os) !== undefined && os !== "linux")
    return err(`the image is built for ${os}, not linux`);
  const diffIds = strings(objectOf(rootfs).diff_ids);
  if (diffIds.length !== layers || !diffIds.every((digest) => DIGEST.test(digest))) {
    return err("the image's configuration and manifest list different layers");
  }
  const { Env, Entrypoint, Cmd, WorkingDir, User, StopSignal, Volumes } = objectOf(config);
  return ok({
    env: strings(Env),
    entrypoint: strings(Entrypoint),
    cmd: strings(Cmd),
    workingDirectory: text(WorkingDir) ?? "",
    user: text(User) ?? "",
    stopSignal: text(StopSignal),
    volumes: Object.keys(objectOf(Volumes)),
    diffIds,
  });
}

function descriptor(value: unknown): Descriptor | undefined {
  const { digest, size } = objectOf(value);
  if (typeof digest !== "string" || !DIGEST.test(digest)) return undefined;
  if (typeof size !== "number" || !Number.isSafeInteger(size) || size < 0) return undefined;
  return { digest, size };
}

export function digestOf(content: string | Buffer): string {
  return `sha256:${createHash("sha256").update(content).digest("hex")}`;
}

// Choosing an image: follows indexes, which may be nested or omit an entry's platform. Source:
// image-spec's image-index.md; the order is containerd's (`images.Manifest`).

export interface ChosenImage {
  /** The manifest's digest. */
  readonly digest: string;
  readonly config: Descriptor;
  readonly layers: readonly Descriptor[];
  /** Of the outermost index, if the version names one. */
  readonly indexDigest?: string;
}

/** A registry, or a folder that is laid out like one. */
export interface ManifestSource {
  manifest(version: string): Promise<Result<{ content: string; digest: string }, string>>;
  config(descriptor: Descriptor): Promise<Result<string, string>>;
}

const LISTS_MAX = 3;

/** `version`: a tag or a digest. The error is a clause. */
export async function chooseImage(
  source: ManifestSource,
  version: string,
  { platforms, lists = 0 }: { readonly platforms: readonly Platform[]; readonly lists?: number },
): Promise<Result<ChosenImage, string>> {
  const read = await source.manifest(version);
  if (!read.ok) return read;
  const manifest = parseManifest(read.value.content, platforms);
  if (!manifest.ok) return manifest;
  if (manifest.value.kind === "IMAGE") {
    const { config, layers } = manifest.value;
    return ok({ digest: read.value.digest, config, layers });
  }
  if (lists === LISTS_MAX)
    return err(`the image index is nested more than ${LISTS_MAX} levels deep`);
  let refused: Result<ChosenImage, string> = err("the image index lists no platforms");
  for (const { digest, isSure } of manifest.value.candidates) {
    const inner = await chooseImage(source, digest, { platforms, lists: lists + 1 });
    const chosen = inner.ok ? ok({ ...inner.value, indexDigest: read.value.digest }) : inner;
    if (isSure) return chosen;
    const config = chosen.ok ? await source.config(chosen.value.config) : chosen;
    const why = config.ok ? configObjection(config.value, platforms) : config.error;
    if (why === undefined) return chosen;
    refused = err(why);
  }
  return refused;
}
