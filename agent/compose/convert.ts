/** Converts the services of a Compose project to ordinary definitions. */

import type { Build } from "../../worker/protocol/files/image-build.ts";
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { DATABASE_IMAGE } from "../../worker/protocol/services/databases.ts";
import {
  EXTERNAL_LABEL,
  IMAGE_LABEL,
  VOLUME_LABEL,
} from "../../worker/protocol/services/volumes.ts";
import { containerOf, withoutUnset } from "./container.ts";
import { gpusOf } from "./devices.ts";
import { gpuFields } from "./gpu-shares.ts";
import { lifecycleOf } from "./lifecycle.ts";
import {
  type Conversion,
  type Facts,
  idOf,
  type Report,
  replicasOf,
  type Service,
  servicesInOrder,
} from "./model.ts";
import { type Mounts, mountsOf } from "./mounts.ts";
import { networkOf } from "./network.ts";

/** Few Compose files state any size, and none expects a limit that it does not state. */
const REQUEST = { cpus: 0.05, mem: 64 };
const STOP_FIRST = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
/** In `x-rimrock`, these are fields of the definition. The others go into its block `rimrock`. */
const DEFINITION_FIELD = new RegExp(
  "^(?:role|acceptedResourceRoles|constraints|cpus|mem|disk|gpu(?:s|Model|Memory)|devices|" +
    "resourceLimits|(?:health|readiness)Checks|(?:upgrade|unreachable)Strategy|backoff\\w+)$",
);

/** With the fields that the `rimrock` command resolves before it sends a definition. */
type ServiceFile = AppFile & {
  readonly build?: Build;
  readonly files?: Mounts["files"];
};

export interface Converted extends Pick<Mounts, "archives" | "uploads" | "ties"> {
  /** Its ID is relative to the group. */
  readonly definition: ServiceFile;
}

/** The selected services by name. Those in `settled` are taken from there. */
export function convertServices(
  facts: Facts,
  report: Report,
  settled?: ReadonlyMap<string, Converted>,
): ReadonlyMap<string, Converted> {
  const { project, images } = facts;
  const services = servicesInOrder(facts);
  // An empty list would remove every service of the group.
  if (services.length === 0)
    report.reject("services", "none is enabled; add one, or set COMPOSE_PROFILES");
  if (/^(?:app|compose|deploy|docker(?:-compose)?|infra|src)$/.test(project.name))
    report.warn("name", `another project named ${project.name} would replace this one; set 'name'`);
  const convert = (name: string, service: Service): Converted => {
    const twin = services.find(([other]) => other < name && idOf(other) === idOf(name))?.[0];
    if (twin) report.reject(`services.${name}`, `would have the same ID as ${twin}; rename one`);
    const conversion: Conversion = {
      ...facts,
      name,
      service,
      image: images.get(name)?.facts,
      warn: (key, message) => report.warn(`services.${name}.${key}`, message),
      reject: (key, message) => report.reject(`services.${name}.${key}`, message),
    };
    const mounts = mountsOf(conversion);
    const { archives, uploads, ties } = mounts;
    return { definition: appOf(conversion, mounts), archives, uploads, ties };
  };
  return new Map(services.map(([name, it]) => [name, settled?.get(name) ?? convert(name, it)]));
}

function appOf(conversion: Conversion, mounts: Mounts): ServiceFile {
  const { project, name, service, image } = conversion;
  const [{ exclude: _, sync: __, ...common }, { ephemeral: ___, ...own }] = [
    project["x-rimrock"],
    service["x-rimrock"],
  ];
  const { env, imageSecret, ...settings } = { ...common, ...own };
  // The cluster validates these.
  const settingsOf = (isField: boolean): object =>
    Object.fromEntries(
      Object.entries(settings).filter(([key]) => DEFINITION_FIELD.test(key) === isField),
    );
  const lifecycle = lifecycleOf(conversion, settings.step);
  const { files, hasData } = mounts;
  const network = networkOf(conversion, { isRouted: settings.hosts !== undefined });
  const instances = replicasOf(service);
  const isAlone = !lifecycle.rimrock.step && stopsFirst(conversion, hasData && instances <= 1);
  return {
    id: idOf(name),
    instances,
    ...containerOf(conversion, mounts, imageSecret),
    env: { ...withoutUnset(service.environment), ...Object(env) },
    labels: {
      ...service.labels,
      ...volumeLabelsOf(conversion, mounts),
      ...(image && { [IMAGE_LABEL]: JSON.stringify(image) }),
    },
    ...sizesOf(service),
    ...network,
    files,
    ...lifecycle,
    ...(isAlone && { upgradeStrategy: STOP_FIRST }),
    ...settingsOf(true),
    ...gpuFields(conversion, gpusOf(conversion), settingsOf(true)),
    rimrock: {
      plainEnvironment: true,
      confidential: true,
      ...network.rimrock,
      ...lifecycle.rimrock,
      // As with Docker's restart policies, it returns after a reboot, unless it can be restored.
      ...(isAlone && !settings.backup && { offline: "always" }),
      ...settingsOf(false),
    },
  };
}

function volumeLabelsOf(conversion: Conversion, { volumes }: Mounts): Record<string, string> {
  const { project, stored, volumeNames, externals } = conversion;
  const labels: Record<string, string> = {};
  for (const name of volumes.flatMap(({ shared }) => shared?.name ?? [])) {
    const value = volumeNames.get(name);
    if (!value) continue;
    labels[VOLUME_LABEL + name] = value;
    const isExternal = Object.values(project.volumes).some(
      (it) => it?.external && it.name === value,
    );
    // Dropping the label later would be a change of its own.
    const wasExternal =
      externals.has(name) || stored.get(conversion.name)?.labels[EXTERNAL_LABEL + name];
    if (isExternal || wasExternal) labels[EXTERNAL_LABEL + name] = String(isExternal);
  }
  return labels;
}

/** Two copies of a database would damage its files, and the host's ports cannot be shared. */
function stopsFirst({ service, warn, reject }: Conversion, isOnlyWriter: boolean): boolean {
  const order = service.deploy?.update_config?.order;
  if (order === "start-first" && isOnlyWriter && DATABASE_IMAGE.test(service.image ?? ""))
    reject("deploy.update_config.order", "would run two databases on one volume; remove it");
  if (order !== undefined) return order === "stop-first";
  if (isOnlyWriter && service.build && service.ports.length > 0) {
    const advice = "if two copies may run at once, set deploy.update_config.order to start-first";
    warn("volumes", `an update stops this service first, to protect its data; ${advice}`);
  }
  return isOnlyWriter || service.network_mode === "host";
}

function sizesOf({ deploy, cpus, mem_limit, mem_reservation }: Service): Partial<AppFile> {
  const { limits, reservations } = deploy?.resources ?? {};
  const megabytes = (bytes = 0): number => Math.ceil(Math.max(bytes, 0) / 1024 ** 2);
  const limit = { cpus: limits?.cpus ?? cpus, mem: megabytes(limits?.memory ?? mem_limit) };
  const mem = megabytes(reservations?.memory ?? mem_reservation) || REQUEST.mem;
  return {
    cpus: Math.min(reservations?.cpus || REQUEST.cpus, limit.cpus || Infinity),
    mem: Math.min(mem, limit.mem || Infinity),
    resourceLimits: { cpus: limit.cpus || "unlimited", mem: limit.mem || "unlimited" },
  };
}
