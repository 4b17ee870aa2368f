/** Reads an image's digest and settings from its registry, with the login of the local Docker. */

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import type { ImageName } from "../../../worker/protocol/docker/image-name.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { findLogin } from "../../containerizer/docker/credentials.ts";
import { describeDockerError } from "../../containerizer/docker/errors.ts";
import { type Json, objectOf, parseJson } from "../../containerizer/docker/json.ts";
import { chooseImage, type ManifestSource } from "../../containerizer/images/manifest.ts";
import { platformsOf } from "../../containerizer/images/platforms.ts";
import { type Presence, placeOf, Registry } from "../../containerizer/images/registry.ts";
import { Outward } from "../../http-client/outward.ts";
import type { LocalContext } from "../context.ts";

const STALL_MS = 10_000;
const TIMEOUT_MS = 30_000;

export interface RegistryImage {
  /** Of the index if there is one, so that it holds for agents of every platform. */
  readonly digest: string;
  /** The member `config` of its configuration. */
  readonly settings: Json;
}

/** `platform`: like `linux/arm64`. The error is a clause. */
export function readRegistryImage(
  context: LocalContext,
  name: ImageName,
  platform: string,
): Promise<Result<RegistryImage, string>> {
  return withRegistry(context, name, async (registry) => {
    const first = await registry.manifest(name.version);
    if (!first.ok) return first;
    const source: ManifestSource = {
      manifest: async (version) => (version === name.version ? first : registry.manifest(version)),
      config: (descriptor) => registry.config(descriptor),
    };
    const [, architecture = ""] = platform.split("/");
    const platforms = platformsOf({ architecture, endianness: "LE", processorFlags: new Set() });
    const chosen = await chooseImage(source, name.version, { platforms });
    const config = chosen.ok ? await registry.config(chosen.value.config) : chosen;
    if (!config.ok) return config;
    return ok({ digest: first.value.digest, settings: objectOf(parseJson(config.value)?.config) });
  });
}

export async function presenceInRegistry(
  context: LocalContext,
  name: ImageName,
): Promise<Presence["state"]> {
  const found = await withRegistry(context, name, async (it) => ok(await it.head(name.version)));
  return found.ok ? found.value.state : "UNKNOWN";
}

async function withRegistry<T>(
  { environment }: LocalContext,
  name: ImageName,
  use: (registry: Registry) => Promise<Result<T, string>>,
): Promise<Result<T, string>> {
  const place = placeOf(name, undefined);
  const folder = environment.DOCKER_CONFIG ?? join(environment.HOME ?? homedir(), ".docker");
  const file = join(folder, "config.json");
  const login = await findLogin(place.registry, { config: existsSync(file) ? file : "{}" });
  if (!login.ok) return err(describeDockerError(login.error));
  const outward = new Outward({ keepAlive: true });
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = { ...place, outward, signal, stallMs: STALL_MS, login: login.value };
  try {
    const used = await use(new Registry(options));
    if (used.ok) return used;
    // The agent's messages go on with advice about its own options.
    return err(signal.aborted ? "it timed out" : used.error.replace(/;.*/s, ""));
  } finally {
    outward.close();
  }
}
