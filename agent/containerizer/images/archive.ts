/**
 * Imports images from a directory of `docker save` or OCI layout archives. Like Mesos' local
 * puller, it looks for `<folder>/<name>.tar`, with and without the tag. Sources:
 * https://github.com/moby/moby/blob/master/image/spec/spec.md (manifest.json),
 * https://github.com/opencontainers/image-spec/blob/main/image-layout.md
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import type { ImageName } from "../../../worker/protocol/docker/image-name.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import { listOf, objectOf, text } from "../docker/json.ts";
import { machineFacts } from "./machine.ts";
import {
  chooseImage,
  digestOf,
  type ImageConfig,
  type ManifestSource,
  parseConfig,
} from "./manifest.ts";
import { platformsOf } from "./platforms.ts";
import type { ImageStore, StoredImage } from "./store.ts";
import { runImageTool, unpackLayer } from "./unpack.ts";

/** The error is a clause. */
export async function importArchive(
  name: ImageName,
  folder: string,
  { store, signal }: { readonly store: ImageStore; readonly signal: AbortSignal },
): Promise<Result<StoredImage, string>> {
  if (name.text.includes("@")) {
    return err(
      "digests cannot be verified for images in a directory of archives; refer to the image by tag",
    );
  }
  const tagged = `${name.repository}:${name.version}`;
  const files = [...new Set([name.text, tagged, name.repository])].map((each) =>
    join(folder, `${each}.tar`),
  );
  const path = files.flatMap((file) => realFile(file) ?? [])[0];
  if (path === undefined) return err(`no image archive found at ${files.join(" or ")}`);
  const unpacked = await store.temporaryFolder();
  try {
    const extracted = await runImageTool(
      ["tar", "--extract", "--no-same-owner", "--no-same-permissions", `--file=${path}`],
      { directory: unpacked, signal },
    );
    if (!extracted.ok) return extracted;
    const reader = existsSync(join(unpacked, "manifest.json")) ? readManifest : readLayout;
    const read = await reader(unpacked).catch((cause) =>
      err(`the archive cannot be read (${errnoOf(cause)})`),
    );
    if (!read.ok) return err(`${path}: ${read.error}`);
    const { config, layers, digest } = read.value;
    store.pin(config.diffIds);
    try {
      for (const [index, diffId] of config.diffIds.entries()) {
        const layer = insideOf(unpacked, layers[index] ?? "");
        if (store.layer(diffId) !== undefined) continue;
        if (layer === undefined)
          return err(`${path}: the layer '${layers[index]}' is missing from the archive`);
        const added = await unpackLayer(layer, diffId, { store, signal });
        if (!added.ok) return err(`${path}: ${added.error}`);
      }
      const image = { name: name.text, digest, config };
      await store.writeImage(image);
      return ok(image);
    } finally {
      store.unpin(config.diffIds);
    }
  } finally {
    await store.discard(unpacked);
  }
}

interface Contents {
  readonly config: ImageConfig;
  /** Paths within the archive. */
  readonly layers: readonly string[];
  readonly digest: string;
}

async function readManifest(folder: string): Promise<Result<Contents, string>> {
  const manifest = readInside(folder, "manifest.json");
  const first = objectOf(listOf(JSON.parse(manifest ?? "[]"))[0]);
  const layers = listOf(first.Layers).flatMap((each) => text(each) ?? []);
  const content = readInside(folder, text(first.Config) ?? "");
  if (content === undefined) return err(NO_ARCHIVE);
  const config = parseConfig(content, layers.length);
  return config.ok ? ok({ config: config.value, layers, digest: digestOf(content) }) : config;
}

const NO_ARCHIVE = "the file is not a `docker save` archive or an OCI image layout";
const INDEX = "index.json";

async function readLayout(folder: string): Promise<Result<Contents, string>> {
  const read = (name: string): Result<string, string> => {
    const content = readInside(folder, name);
    return content === undefined ? err(`'${name}' is missing from the archive`) : ok(content);
  };
  const layout: ManifestSource = {
    manifest: async (version) => {
      const content = read(version === INDEX ? INDEX : blobOf(version));
      return content.ok ? ok({ content: content.value, digest: digestOf(content.value) }) : content;
    },
    config: async ({ digest }) => read(blobOf(digest)),
  };
  if (!existsSync(join(folder, INDEX))) return err(NO_ARCHIVE);
  const platforms = platformsOf(machineFacts());
  const chosen = await chooseImage(layout, INDEX, { platforms });
  if (!chosen.ok) return chosen;
  const { digest, layers } = chosen.value;
  const content = await layout.config(chosen.value.config);
  const config = content.ok ? parseConfig(content.value, layers.length) : content;
  if (!config.ok) return config;
  return ok({ config: config.value, layers: layers.map((one) => blobOf(one.digest)), digest });
}

function blobOf(digest: string): string {
  return `blobs/${digest.replace(":", "/")}`;
}

function readInside(folder: string, name: string): string | undefined {
  const path = insideOf(folder, name);
  return path === undefined ? undefined : readFileSync(path, "utf8");
}

/** Resolves symlinks in the archive; undefined if one leads out of it. */
function insideOf(folder: string, name: string): string | undefined {
  const path = name === "" ? undefined : realFile(join(folder, name));
  return path?.startsWith(`${realpathSync(folder)}/`) === true ? path : undefined;
}

function realFile(path: string): string | undefined {
  return ignoreErrors(() => realpathSync(path));
}
