/** Builds and uploads what definitions need from this computer, and writes `image` for `build`. */

import { imageName } from "../../../worker/protocol/docker/image-name.ts";
import { type MissingBlob, STORED_IMAGE } from "../../../worker/protocol/files/blobs.ts";
import { printable } from "../../../worker/protocol/files/file-name.ts";
import type { PlannedService } from "../../../worker/protocol/services/answers.ts";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { fail, failOption } from "../../../worker/sdk/operation.ts";
import { objectOf, strings } from "../../containerizer/docker/json.ts";
import { digestOf } from "../../containerizer/images/manifest.ts";
import { withFile } from "../../system/files.ts";
import type { LocalContext } from "../context.ts";
import type { LocalContent, Origin } from "../files/local-files.ts";
import {
  type BuildCommand,
  Builder,
  type BuiltImage,
  docker,
  pushImage,
  readBuild,
} from "./docker.ts";
import { openScratchFile, savedLayers } from "./saved-image.ts";
import { type Content, Uploader } from "./upload.ts";

export interface PublishOptions {
  readonly plan?: boolean;
  readonly registry?: string;
  /** For a caller that applies the image's settings itself. `reference`: its name for agents. */
  readonly onBuilt?: (serviceId: string, reference: string, image: BuiltImage) => void;
}

const NOT_BUILT = `sha256:${"0".repeat(64)}`;
const ADD_STORAGE = "add storage to the cluster with: npm run deploy -- --images";
/** Docker then omits the image's other layers too (moby issue 49473). */
const OMITTED_LAYER =
  "Docker's containerd image store does not download layers that it has unpacked for another " +
  "image. Build with the buildx plugin, which downloads them; or remove the base image and the " +
  "images that share its layers, and build again";

export async function publish(
  context: LocalContext,
  contents: readonly LocalContent[],
  { plan, registry, onBuilt }: PublishOptions,
  planServices: () => Promise<readonly PlannedService[]>,
): Promise<void> {
  const repository = registry === undefined ? undefined : imageName(registry);
  if (repository && (!repository.ok || repository.value.repository !== registry))
    failOption("--registry takes a repository without a tag, such as ghcr.io/team/shop");
  const targets = await Promise.all(contents.map((each) => prepare(context, each, registry)));
  if (plan) {
    for (const { name } of targets.filter(({ build }) => build))
      context.onWarning?.(
        `the image of ${name} was not built, so the plan cannot show whether it changed`,
      );
    return;
  }
  // Only the cluster knows a service's default role. It also finds mistakes before a long build.
  const roles = new Map((await planServices()).map(({ id, role }) => [id, role]));
  const uploaders: Uploader[] = [];
  const builder = new Builder(context);
  const built = new Map<string, BuiltImage>();
  try {
    for (const { task, origin, name, archive, build } of targets) {
      const uploader = new Uploader(context, roles.get(origin.serviceId ?? "") ?? origin.role);
      uploaders.push(uploader);
      if (archive) {
        for (const blob of await uploader.missing([archive.digest]))
          await uploader.upload([blob, { ...archive, name: `the files of ${name}` }]);
      }
      if (build === undefined) continue;
      const key = JSON.stringify(build);
      if (!built.has(key)) context.onProgress?.(`Building the image of ${name}`);
      const image = built.get(key) ?? (await builder.build(await forAgents(context, build)));
      built.set(key, image);
      const isServer = origin.serviceId && !Object(task.rimrock).step;
      const hasCheck = strings(objectOf(image.settings.Healthcheck).Test).length > 1;
      if (hasCheck && isServer && !onBuilt && [task.healthChecks ?? []].flat().length === 0)
        context.onWarning?.(
          `${name}: the image's HEALTHCHECK is not used; give the service a health check`,
        );
      const reference = await publishImage(context, image, { name, uploader, registry });
      task.image = reference;
      onBuilt?.(origin.serviceId ?? "", reference, image);
    }
  } finally {
    await builder.close();
  }
  await uploaders.find(({ hasUploaded }) => hasUploaded)?.prune();
}

/** Uploads the files of `--file` that do not fit into a definition. */
export function publishFiles(
  context: LocalContext,
  archive: LocalContent["archive"],
  { kind, role, name, plan }: Pick<Origin, "kind" | "role"> & PublishOptions & { name?: string },
): Promise<void> {
  const origin = { folder: undefined, kind, role, refuse: failOption, warn: () => {} };
  return publish(context, [{ task: { name }, origin, archive }], { plan }, async () => []);
}

/** Validates `build`, and replaces it with an image that is good enough for a plan. */
async function prepare(context: LocalContext, content: LocalContent, registry?: string) {
  const { task, archive, origin } = content;
  const name = printable(origin.serviceId ?? String(task.name ?? "the run"));
  const refuse = (reason: string): never => origin.refuse(`${name}: ${reason}`);
  const build =
    task.build == null ? undefined : readBuild(task.build, origin.folder ?? ".", refuse);
  if (build && origin.isPod) refuse("build: is not supported in a pod; use 'image'");
  if (build && (task.image ?? dockerOf(task)?.image))
    refuse("give either 'build' or 'image'; to push the image to a registry, use --registry");
  const { services } = context.operator;
  const service = origin.serviceId && (await services.get(origin.serviceId).catch(ifNotFound));
  const saved = service ? service.definition : undefined;
  const role = origin.role ?? saved?.role;
  if ((archive || !registry) && !(await hasStore(context, role))) {
    if (archive) origin.refuse(`files: ${archive.problem}. Or ${ADD_STORAGE}`);
    refuse(`this cluster cannot store images; use --registry REPOSITORY, or ${ADD_STORAGE}`);
  }
  const running = saved && "container" in saved ? saved.container?.docker?.image : undefined;
  const prefix = registry ? `${registry}@` : STORED_IMAGE;
  const image = running?.startsWith(prefix) ? running : prefix + NOT_BUILT;
  if (build) Object.assign(task, { build: undefined, image });
  return { ...content, name, build };
}

/** `what`: the thing that has to be uploaded. */
export async function requireStore(
  context: LocalContext,
  role: string | undefined,
  what: string,
): Promise<void> {
  if (!(await hasStore(context, role))) fail(`this cluster cannot store ${what}; ${ADD_STORAGE}`);
}

/** A release before the store has no such route. The role may be a guess, and forbidden. */
async function hasStore({ operator }: LocalContext, role: string | undefined): Promise<boolean> {
  const ifForbidden = (error: unknown): boolean | undefined =>
    (SchedulerError.is(error) && error.status === 403) || ifNotFound(error);
  return Boolean(await operator.blobs.check([], { role }).catch(ifForbidden));
}

function ifNotFound(error: unknown): undefined {
  if (SchedulerError.is(error) && error.status === 404) return undefined;
  throw error;
}

function dockerOf({ container }: LocalContent["task"]): Record<string, unknown> | undefined {
  return isObject(container) && isObject(container.docker) ? container.docker : undefined;
}

/** A laptop often has another processor than the cluster's machines. */
async function forAgents(context: LocalContext, build: BuildCommand): Promise<BuildCommand> {
  if (build.args.some((flag) => flag.startsWith("--platform="))) return build;
  const [most, other] = await agentPlatforms(context);
  if (other !== undefined)
    context.onWarning?.(
      `building for ${most}; use constraints to avoid the ${other} agents, or set build.platform`,
    );
  if (most !== undefined) return { ...build, args: [`--platform=${most}`, ...build.args] };
  context.onWarning?.("no agent reports its platform, so the image is built for this computer's");
  return build;
}

/** The most common comes first. */
export async function agentPlatforms({ operator }: LocalContext): Promise<readonly string[]> {
  const { agents } = await operator.call("GET /agents/search");
  const all = agents.flatMap(({ platform }) => platform ?? []);
  const count = (platform: string): number => all.filter((each) => each === platform).length;
  return [...new Set(all)].sort().sort((a, b) => count(b) - count(a));
}

/** Returns its name for agents. The configuration goes last, so a stored image has all layers. */
export async function publishImage(
  context: LocalContext,
  { id, config, layers }: BuiltImage,
  {
    name,
    uploader,
    registry,
  }: { readonly name: string; readonly uploader: Uploader } & PublishOptions,
): Promise<string> {
  if (registry) return await pushImage(context, id, registry);
  const digest = digestOf(config);
  const missing = await uploader.missing([...layers, digest]);
  const newLayers = missing.filter((blob) => blob.digest !== digest);
  if (newLayers.length > 0) {
    context.onProgress?.(`Reading the layers of ${name} from Docker`);
    await withFile(openScratchFile(), async (file) => {
      await docker(context, ["save", id], { stdout: file.fd });
      const saved = await savedLayers(file);
      const contents = newLayers.map((blob): [MissingBlob, Content] => {
        const at = layers.indexOf(blob.digest);
        const title = `layer ${at + 1}/${layers.length} of ${name}`;
        const layer = saved[at] ?? fail(`docker save omitted ${title}. ${OMITTED_LAYER}`);
        return [blob, { ...layer, name: title }];
      });
      await uploader.upload(...contents);
    });
  }
  const own = missing.find((blob) => blob.digest === digest);
  const read = (): Buffer[] => [Buffer.from(config)];
  if (own) await uploader.upload([own, { name: `the image of ${name}`, layers, read }]);
  return STORED_IMAGE + digest;
}
