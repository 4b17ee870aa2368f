/**
 * Decides which image each service runs, and reads what its configuration adds to the file. As in
 * Compose, an image that is in use stays until `pull_policy` or `--pull` asks for a newer one.
 */

import * as v from "valibot";
import { type ImageName, imageName } from "../../worker/protocol/docker/image-name.ts";
import { STORED_IMAGE } from "../../worker/protocol/files/blobs.ts";
import type { App } from "../../worker/protocol/services/app.ts";
import { IMAGE_LABEL } from "../../worker/protocol/services/volumes.ts";
import { type Json, objectOf, parseJson, strings } from "../containerizer/docker/json.ts";
import { digestOf } from "../containerizer/images/manifest.ts";
import { type BuiltImage, findLocalImage } from "../publish/build/docker.ts";
import { presenceInRegistry, readRegistryImage } from "../publish/build/registry-image.ts";
import type { LocalContext } from "../publish/context.ts";
import {
  type ChosenImage,
  healthcheckSchema,
  type ImageFacts,
  type Project,
  type Report,
} from "./model.ts";

/** These check the registry at every apply. */
const PULLING = /^(?:always|daily|weekly|every_\w+)$/;

const labelSchema = v.object({
  name: v.string(),
  volumes: v.array(v.string()),
  ports: v.array(v.string()),
  healthcheck: healthcheckSchema,
});

export interface ImageSearch extends Report {
  readonly context: LocalContext;
  readonly project: Project;
  /** By service name. */
  readonly stored: ReadonlyMap<string, App>;
  /** The images that last wrote to the volumes that a service starts to use. */
  lastImagesOf(service: string): readonly string[];
  /** Of most agents, like `linux/amd64`. */
  readonly platform: string;
  /** The flag `--pull`. */
  readonly pulls: boolean;
}

/** By service name. The same name gets the same image, unless a volume remembers another. */
export async function chooseImages(
  names: readonly string[],
  search: ImageSearch,
): Promise<Map<string, ChosenImage>> {
  const { project, stored } = search;
  const lookups = new Map<string, Promise<ChosenImage>>();
  const chosen = names.map(async (name): Promise<[string, ChosenImage]> => {
    const service = project.services[name];
    const { image = "" } = service ?? {};
    // Services often name the image that another service builds.
    const siblings = Object.values(project.services).filter((it) => image && it.image === image);
    const builder = [service, ...siblings].find((it) => it?.build);
    // Until the build, the best guess is that it is like the last one.
    if (builder)
      return [name, { reference: image, builder, facts: inUse(stored.get(name))?.facts }];
    const last = search.lastImagesOf(name).find((it) => it.startsWith(`${image}@`));
    // Services with the same tag may run different digests, and each keeps its own.
    const key = `${image} ${last ?? inUse(stored.get(name))?.reference ?? ""}`;
    const lookup = lookups.get(key) ?? chooseImage(image, { user: name, last }, search);
    lookups.set(key, lookup);
    return [name, await lookup];
  });
  return new Map(await Promise.all(chosen));
}

async function chooseImage(
  text: string,
  { user, last }: { user: string; last: string | undefined },
  search: ImageSearch,
): Promise<ChosenImage> {
  const { context, project, stored, platform, warn, reject } = search;
  const key = `services.${user}.image`;
  const parsed = imageName(text);
  if (!parsed.ok) {
    reject(key, `'${text}' is not a valid image name`);
    return { reference: text };
  }
  const name = parsed.value;
  const users = Object.entries(project.services).filter(([, { image }]) => image === text);
  const hasPolicy = (policy: RegExp): boolean =>
    users.some(([, { pull_policy = "" }]) => policy.test(pull_policy));
  const asksRegistry = !hasPolicy(/^never$/);
  const pulls = asksRegistry && (search.pulls || hasPolicy(PULLING));
  const running = [user, ...users.map(([each]) => each)]
    .map((each) => inUse(stored.get(each)))
    .find((it) => it?.facts?.name === text);
  const local = await findLocalImage(context, text);
  const pulledAs =
    local &&
    (await pulledDigestOf(local, name, { ...search, key, used: last ?? running?.reference }));
  if (last && asksRegistry && !pulls && (!local || pulledAs) && last !== running?.reference) {
    const version = last.slice(text.length + 1);
    const read = await readRegistryImage(context, { ...name, version }, platform);
    if (read.ok) return { reference: last, facts: factsOf(text, read.value.settings) };
    if (pulledAs === version && local?.platform === platform) return uploaded(text, local);
    reject(
      key,
      `its volume was last used by ${last}, which cannot be read (${read.error}); to run the newest ${text} on that data, add --pull`,
    );
    return { reference: last };
  }
  // Another computer may have pulled an older image under this tag.
  const isNewer = local && (pulledAs === undefined || !running?.reference.startsWith(text));
  if (running && !pulls && !isNewer) return running;
  // It runs by its tag, and this computer may have pulled that long before the agents did.
  const isUnpinned = stored.get(user)?.container?.docker?.image === text;
  const version = pulls || !local || (isUnpinned && pulledAs) ? name.version : pulledAs;
  const read =
    asksRegistry && version
      ? await readRegistryImage(context, { ...name, version }, platform)
      : undefined;
  if (read?.ok) {
    const reference = text.includes("@") ? text : `${text}@${read.value.digest}`;
    if (isUnpinned && reference !== text)
      warn(key, `${text} is now pinned to a digest, which may be newer than the image that runs`);
    return { reference, facts: factsOf(text, read.value.settings) };
  }
  const why = read ? `its registry cannot be read from here (${read.error})` : "it is never pulled";
  const mayBeOlder = isUnpinned && pulledAs !== undefined && !pulls;
  if (local && (isNewer || !running) && !mayBeOlder && local.platform === platform) {
    if (pulls) warn(key, `${why}, so the local Docker's ${text} is used`);
    return uploaded(text, local);
  }
  if (local && pulledAs === undefined)
    reject(key, `the local ${text} is for ${local.platform}; build it for the agents' ${platform}`);
  else if (running) warn(key, `${text} stays as it is, because ${why}`);
  else
    warn(
      key,
      `the digest, HEALTHCHECK and VOLUMEs of ${text} are unknown, because ${why}. Each agent pulls it by its tag, ` +
        "and any VOLUME is kept, which ties the service to one machine. To avoid that, run 'docker login', or set x-rimrock: {ephemeral: [/]}",
    );
  return running ?? { reference: text, isPulledAtStart: pulls };
}

function uploaded(text: string, local: BuiltImage): ChosenImage {
  const reference = STORED_IMAGE + digestOf(local.config);
  return { reference, facts: factsOf(text, local.settings), local };
}

/** As its Compose file named it. */
export function imageNameOf(app: App | undefined): string | undefined {
  return inUse(app)?.facts?.name ?? app?.container?.docker?.image;
}

/**
 * The digest under which the registry had it, or undefined if it was built here. With containerd's
 * store, Docker reports the image's own ID as its digest in both cases, so only the registry knows.
 */
async function pulledDigestOf(
  { id, repoDigests }: BuiltImage,
  name: ImageName,
  asking: ImageSearch & { readonly key: string; readonly used: string | undefined },
): Promise<string | undefined> {
  const { context, warn, key, used } = asking;
  if (name.text.includes("@")) return name.version;
  const short = (repository: string) => repository.replace(/^docker\.io\/(?:library\/)?/, "");
  const prefix = `${short(name.repository)}@`;
  const found = repoDigests.map(short).find((it) => it.startsWith(prefix));
  const digest = found?.slice(prefix.length);
  if (digest !== id || used?.endsWith(`@${id}`)) return digest;
  const presence = await presenceInRegistry(context, { ...name, version: id });
  if (presence === "FOUND") return digest;
  if (!used?.startsWith(`${name.text}@`)) return presence === "UNKNOWN" ? digest : undefined;
  // It could be an older image that was pulled, so it replaces a pulled one only with a warning.
  const outcome =
    presence === "MISSING"
      ? "is used, because its registry lacks it; if it is an outdated download, add --pull"
      : "is not used, because its registry did not say whether it has it; check 'docker login'";
  warn(key, `the local ${name.text} ${outcome}`);
  return presence === "MISSING" ? undefined : digest;
}

function inUse(app: App | undefined): ChosenImage | undefined {
  const facts = v.safeParse(labelSchema, parseJson(app?.labels[IMAGE_LABEL] ?? ""));
  const reference = app?.container?.docker?.image;
  return facts.success && reference ? { reference, facts: facts.output } : undefined;
}

/** `settings`: the member `config` of an image's configuration. */
export function factsOf(name: string, settings: Json): ImageFacts {
  const check = objectOf(settings.Healthcheck);
  // Zero stands for Docker's default.
  const duration = (ns: unknown) => (Number(ns) > 0 ? `${Number(ns) / 1e6}ms` : undefined);
  const healthcheck = {
    test: strings(check.Test).slice(),
    interval: duration(check.Interval),
    timeout: duration(check.Timeout),
    start_period: duration(check.StartPeriod),
    start_interval: duration(check.StartInterval),
    retries: Number(check.Retries) || undefined,
  };
  return {
    name,
    volumes: Object.keys(objectOf(settings.Volumes)).sort(),
    ports: Object.keys(objectOf(settings.ExposedPorts)).sort(),
    healthcheck: healthcheck.test.length > 0 ? healthcheck : undefined,
  };
}
