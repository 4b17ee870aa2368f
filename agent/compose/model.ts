/**
 * The keys of `docker compose config` that the converter reads. Parsing removes all others, and
 * `unread-keys.ts` reports them. Source: the Compose Specification, in its long syntax.
 */

import * as v from "valibot";
import type { ListedAgent } from "../../worker/protocol/records/lists.ts";
import type { App } from "../../worker/protocol/services/app.ts";
import type { VolumeRename } from "../../worker/protocol/services/volume-rename.ts";
import type { BuiltImage } from "../publish/build/docker.ts";
import type { Chosen } from "./choose-files.ts";
import type { Listing, LocalFolder } from "./local-folder.ts";

const text = v.optional(v.string());
const flag = v.optional(v.boolean());
/** Compose prints some numbers, such as sizes in bytes, as strings. */
const word = v.pipe(v.union([v.string(), v.number(), v.boolean()]), v.transform(String));
const number = v.optional(v.pipe(word, v.transform(Number), v.number()));
const words = v.nullish(v.array(word));

const listOf = <Item extends v.GenericSchema>(item: Item) => v.optional(v.array(item), []);
const mapOf = <Item extends v.GenericSchema>(item: Item) =>
  v.optional(v.record(v.string(), item), {});
const part = <Entries extends v.ObjectEntries>(entries: Entries) => v.nullish(v.object(entries));

const sizes = { cpus: number, memory: number };
const gpus = listOf(
  v.object({ count: v.optional(word), device_ids: words, driver: text, capabilities: words }),
);
const grants = listOf(v.object({ source: v.string(), target: text }));
const paths = listOf(v.pipe(v.string(), v.nonEmpty()));

const build = part({
  context: text,
  dockerfile: text,
  dockerfile_inline: text,
  target: text,
  network: text,
  args: mapOf(v.nullable(word)),
  labels: mapOf(word),
  additional_contexts: mapOf(word),
  secrets: grants,
  ssh: words,
  extra_hosts: words,
  cache_from: words,
  cache_to: words,
  tags: words,
  entitlements: words,
  shm_size: v.optional(word),
  no_cache: flag,
  pull: flag,
});

const mount = v.object({
  type: v.string(),
  source: text,
  target: v.string(),
  /** Our addition to a bind mount. `below`: the rest of a path that starts with `~` or `$PWD`. */
  origin: v.optional(v.object({ base: v.picklist(["project", "home", "root"]), below: text })),
  read_only: flag,
  tmpfs: part({ size: number, mode: number }),
  volume: part({ subpath: text, nocopy: flag }),
});

export const healthcheckSchema = part({
  test: words,
  disable: flag,
  interval: text,
  timeout: text,
  start_period: text,
  start_interval: text,
  retries: number,
});

const service = v.object({
  build,
  image: text,
  platform: text,
  pull_policy: text,
  command: words,
  entrypoint: words,
  environment: mapOf(v.nullable(word)),
  labels: mapOf(word),
  user: text,
  working_dir: text,
  stop_signal: text,
  stop_grace_period: text,
  restart: text,
  scale: number,
  depends_on: mapOf(v.object({ condition: text, restart: flag, required: flag })),
  healthcheck: healthcheckSchema,
  deploy: part({
    replicas: number,
    resources: part({
      limits: part({ ...sizes, pids: number }),
      reservations: part({ ...sizes, devices: gpus }),
    }),
    update_config: part({ order: text }),
    restart_policy: part({ condition: text, max_attempts: number }),
  }),
  cpus: number,
  gpus,
  // Any other runtime stays unread, and is rejected.
  runtime: v.fallback(v.optional(v.literal("nvidia")), undefined),
  mem_limit: number,
  mem_reservation: number,
  pids_limit: number,
  shm_size: number,
  ulimits: mapOf(v.union([v.number(), v.object({ soft: v.number(), hard: v.number() })])),
  network_mode: text,
  networks: mapOf(part({ aliases: words })),
  container_name: text,
  hostname: text,
  domainname: text,
  links: words,
  extra_hosts: words,
  expose: words,
  ports: listOf(
    v.object({ target: v.number(), published: v.optional(word), host_ip: text, protocol: text }),
  ),
  volumes: listOf(mount),
  tmpfs: words,
  configs: grants,
  secrets: grants,
  read_only: flag,
  init: flag,
  tty: flag,
  stdin_open: flag,
  group_add: words,
  sysctls: mapOf(word),
  cap_add: words,
  cap_drop: words,
  security_opt: words,
  ipc: text,
  pid: text,
  privileged: flag,
  devices: listOf(
    v.union([v.string(), v.object({ source: text, target: text, permissions: text })]),
  ),
  "x-rimrock": v.optional(v.looseObject({ ephemeral: paths }), {}),
});

const content = { file: text, environment: text };

export const projectSchema = v.object({
  name: v.string(),
  services: mapOf(service),
  volumes: mapOf(part({ name: text, external: flag })),
  networks: mapOf(part({ name: text, internal: flag })),
  secrets: mapOf(v.object({ ...content, name: text, external: flag })),
  configs: mapOf(v.object({ ...content, content: text })),
  "x-rimrock": v.optional(v.looseObject({ exclude: paths, sync: paths }), {}),
});

export type Project = v.InferOutput<typeof projectSchema>;
export type Service = v.InferOutput<typeof service>;
export type Mount = v.InferOutput<typeof mount>;

/** `key` is a path in the file, like `services.web.ports`. */
export interface Report {
  warn(key: string, message: string): void;
  reject(key: string, message: string): void;
}

/** Collects the errors, so that the user sees them all at once. */
export type ProjectReport = Report & { failIfRejected(): void };

export interface ComposeFiles {
  /** Has the services of the active profiles, and those that the command names. */
  readonly project: Project;
  /** The services that the command applies. */
  readonly selected: readonly string[];
  /** Whether the command keeps a stored service as it is. `id` is relative to the group. */
  isLeftAlone(id: string): boolean;
  /** The folder that relative paths start from. */
  readonly folder: string;
  /** As Compose sees it, with `.env`. */
  variable(name: string): string | undefined;
}

/** The file, and what a plan needs to know beyond it. The maps are by service name. */
export interface Facts extends ComposeFiles {
  /** The group's shared volumes in the cluster. */
  readonly volumes: ReadonlySet<string>;
  /** By volume: what it is to remember as its `compose_name`. */
  readonly volumeNames: ReadonlyMap<string, string>;
  /** The names of the shared volumes that the cluster has as external. */
  readonly externals: ReadonlySet<string>;
  /** The volumes of other projects that the file names. */
  readonly takeovers: readonly VolumeRename[];
  /** The selected services' stored definitions. */
  readonly stored: ReadonlyMap<string, App>;
  /** The stored services that the command leaves alone. */
  readonly kept: readonly App[];
  /** The values that the project provides, by their names in the cluster. */
  readonly secrets: ReadonlyMap<string, Uint8Array>;
  /** The version of each stored secret that the project provides, by its name. */
  readonly secretVersions: ReadonlyMap<string, number>;
  readonly images: ReadonlyMap<string, ChosenImage>;
  readonly mounts: ReadonlyMap<string, readonly ProjectMount[]>;
  /** The agents whose GPUs the project could use. */
  readonly gpuAgents: readonly Partial<ListedAgent>[];
  /** By path: what a running container has where nothing has kept it so far. */
  readonly rescues: ReadonlyMap<string, ReadonlyMap<string, Listing>>;
}

/** The conversion of one service. The keys of its reports start below the service. */
export interface Conversion extends Facts, Report {
  readonly name: string;
  readonly service: Service;
  /** Undefined if the image has not been built, or its registry cannot be read. */
  readonly image?: ImageFacts;
}

export interface ChosenImage {
  /** By digest, if that is known. */
  readonly reference: string;
  readonly facts?: ImageFacts;
  /** The service whose `build` has yet to make it. */
  readonly builder?: Service;
  /** Set while only the local Docker has it. */
  readonly local?: BuiltImage;
  readonly isPulledAtStart?: boolean;
}

/** What an image's configuration adds to the file. */
export interface ImageFacts {
  /** As the file names it. Empty if it was built. */
  readonly name: string;
  readonly volumes: readonly string[];
  /** From `EXPOSE`, like `80/tcp`. */
  readonly ports: readonly string[];
  /** In the form of a file's `healthcheck`. */
  readonly healthcheck?: Service["healthcheck"];
}

/** A mount of a relative path, or of a config's file. */
export interface ProjectMount extends Chosen {
  /** From the project's folder. */
  readonly path: string;
  readonly target: string;
  readonly isReadOnly: boolean;
  /** The shared volume that holds it. Default: each container gets a copy. */
  readonly volume?: string;
  readonly subPath?: string;
  /** Where its files come from, and which of them some service may write to. */
  readonly local?: (LocalFolder & { isWritten(path: string): boolean }) | undefined;
}

/** Compose also allows upper case, `_` and names that are routes of Marathon's API. */
export function idOf(name: string): string {
  const id = name
    .toLowerCase()
    .replace(/[^a-z0-9-]/g, "-")
    .replace(/^-+|-+$/g, "");
  return /^(?:restart|tasks|versions)$/.test(id) ? `${id}-service` : id;
}

export function mapMounts(
  project: Project,
  map: (mount: Mount, service: string) => Mount,
): Project {
  const services = Object.entries(project.services).map(([name, service]) => [
    name,
    { ...service, volumes: service.volumes.map((it) => map(it, name)) },
  ]);
  return { ...project, services: Object.fromEntries(services) };
}

export function replicasOf({ deploy, scale }: Service): number {
  return deploy?.replicas ?? scale ?? 1;
}

/** The selected ones. Each follows its dependencies, whose images its Dockerfile may start from. */
export function servicesInOrder({
  project: { services },
  selected,
}: ComposeFiles): readonly (readonly [string, Service])[] {
  const ordered = new Map<string, Service>();
  // Compose has rejected cycles.
  const add = (name: string): void => {
    const service = services[name];
    if (service === undefined || ordered.has(name)) return;
    Object.keys(service.depends_on).forEach(add);
    ordered.set(name, service);
  };
  Object.keys(services).forEach(add);
  return [...ordered].filter(([name]) => selected.includes(name));
}
