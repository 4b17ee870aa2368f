/** Converts a Compose project to an ordinary group of services. */

import { parseDurationMs } from "../../../../worker/std/duration.ts";
import { containerOf, withoutUnset } from "./container.ts";
import { gpusOf } from "./devices.ts";
import {
  type Conversion,
  idOf,
  type Report,
  replicasOf,
  type Service,
  type Surroundings,
  servicesInOrder,
} from "./model.ts";
import { isDatabase, mountsOf } from "./mounts.ts";
import { networkOf } from "./network.ts";

/** Few Compose files state any size, and none expects a limit that it does not state. */
const REQUEST = { cpus: 0.05, mem: 64 };
const STOP_FIRST = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
/** In `x-rimrock`, these are fields of the definition. The others go into its block `rimrock`. */
const DEFINITION_FIELD = new RegExp(
  "^(?:role|acceptedResourceRoles|constraints|cpus|mem|disk|gpu(?:s|Model|Memory)|devices|" +
    "resourceLimits|(?:health|readiness)Checks|(?:upgrade|unreachable)Strategy|backoff\\w+)$",
);

export function groupOf(surroundings: Surroundings, report: Report): object {
  const { project } = surroundings;
  const services = servicesInOrder(project);
  // An empty list would remove every service of the group.
  if (services.length === 0)
    report.reject("services", "none is enabled; add one, or set COMPOSE_PROFILES");
  if (new Set(services.flatMap(([, { networks }]) => Object.keys(networks))).size > 1)
    report.warn("networks", "the project gets one network, so all its services reach each other");
  if (/^(?:app|compose|deploy|docker(?:-compose)?|infra|src)$/.test(project.name))
    report.warn("name", `another project named ${project.name} would replace this one; set 'name'`);
  for (const [key, volume] of Object.entries(project.volumes))
    if (volume?.name && volume.name !== `${project.name}_${key}`)
      report.warn(`volumes.${key}.name`, "has no effect: a volume belongs to one project");
  const apps = services.map(([name, service]) => {
    const twin = services.find(([other]) => other < name && idOf(other) === idOf(name))?.[0];
    if (twin) report.reject(`services.${name}`, `would have the same ID as ${twin}; rename one`);
    return appOf({
      ...surroundings,
      name,
      service,
      warn: (key, message) => report.warn(`services.${name}.${key}`, message),
      reject: (key, message) => report.reject(`services.${name}.${key}`, message),
    });
  });
  return { id: `/${idOf(project.name)}`, apps };
}

function appOf(conversion: Conversion): object {
  const { project, name, service } = conversion;
  const { env, imageSecret, ...settings } = { ...project["x-rimrock"], ...service["x-rimrock"] };
  const settingsOf = (isField: boolean): object =>
    Object.fromEntries(
      Object.entries(settings).filter(([key]) => DEFINITION_FIELD.test(key) === isField),
    );
  const step = settings.step ?? isStep(conversion);
  const mounts = mountsOf(conversion);
  const { volumes, files, hasData } = mounts;
  const network = networkOf(conversion, { isRouted: settings.hosts !== undefined });
  const instances = replicasOf(service);
  const isAlone = !step && stopsFirst(conversion, hasData && instances <= 1);
  return {
    id: idOf(name),
    instances,
    ...containerOf(conversion, { ...mounts, imageSecret }),
    env: { ...withoutUnset(service.environment), ...Object(env) },
    labels: service.labels,
    ...sizesOf(service),
    gpus: gpusOf(conversion) || undefined,
    ...network,
    volumes,
    files,
    healthChecks: step ? [] : healthChecksOf(conversion),
    dependencies: Object.keys(service.depends_on)
      .filter((other) => other in project.services)
      .map(idOf),
    taskKillGracePeriodSeconds: secondsOf(service.stop_grace_period ?? "10s"),
    ...(isAlone && { upgradeStrategy: STOP_FIRST }),
    ...settingsOf(true),
    rimrock: {
      plainEnvironment: true,
      ...network.rimrock,
      ...(step === true && { step }),
      // As with Docker's restart policies, it returns after a reboot, unless it can be restored.
      ...(isAlone && !settings.backup && { offline: "always" }),
      ...settingsOf(false),
    },
  };
}

/** The conditions under which other services depend on this one. */
function conditionsOn({ project, name }: Conversion): readonly string[] {
  return Object.values(project.services).flatMap((it) => it.depends_on[name]?.condition ?? []);
}

function isStep(conversion: Conversion): boolean {
  const { project, service, warn } = conversion;
  const { restart = "always", ports, healthcheck } = service;
  const conditions = conditionsOn(conversion);
  if (conditions.includes("service_completed_successfully")) return true;
  // Files for development also say "no" of their servers, often of all of them.
  const isOneShot =
    restart === "no" &&
    ports.length === 0 &&
    (conditions.length === 0 || (service.command != null && service.volumes.length === 0)) &&
    !service.expose &&
    !healthcheck &&
    Object.values(project.services).some((other) => other.restart !== "no");
  if (isOneShot)
    warn("restart", "it runs once, and must exit; for a server, add x-rimrock: {step: false}");
  else if (restart === "no" || restart.startsWith("on-failure"))
    warn(
      "restart",
      "it is restarted whenever it exits; to run it once, add x-rimrock: {step: true}",
    );
  return isOneShot;
}

/** Two copies of a database would damage its files, and the host's ports cannot be shared. */
function stopsFirst({ service, warn, reject }: Conversion, isOnlyWriter: boolean): boolean {
  const order = service.deploy?.update_config?.order;
  if (order === "start-first" && isOnlyWriter && isDatabase(service))
    reject("deploy.update_config.order", "would run two databases on one volume; remove it");
  if (order !== undefined) return order === "stop-first";
  if (isOnlyWriter && service.build && service.ports.length > 0) {
    const advice = "if two copies may run at once, set deploy.update_config.order to start-first";
    warn("volumes", `an update stops this service first, to protect its data; ${advice}`);
  }
  return isOnlyWriter || service.network_mode === "host";
}

function sizesOf({ deploy, cpus, mem_limit, mem_reservation }: Service): object {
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

/** The defaults are Docker's. As there, a failing check kills nothing. */
function healthChecksOf(conversion: Conversion): readonly object[] {
  const { healthcheck } = conversion.service;
  const { test, disable, interval, timeout, start_period, retries = 3 } = healthcheck ?? {};
  const [form, value, ...args] = test ?? [];
  if (disable || form === "NONE") return [];
  if (value === undefined) {
    if (healthcheck || conditionsOn(conversion).includes("service_healthy"))
      conversion.warn("healthcheck", "an image's HEALTHCHECK is not used; copy it to 'test'");
    return [];
  }
  const intervalSeconds = secondsOf(interval) || 30;
  const check = {
    protocol: "COMMAND",
    command: { value },
    ...(form === "CMD" && { args }),
    intervalSeconds,
    timeoutSeconds: secondsOf(timeout) || 30,
    gracePeriodSeconds: secondsOf(start_period) + retries * intervalSeconds,
    maxConsecutiveFailures: 0,
  };
  return [check];
}

/** Compose has checked the text. */
function secondsOf(duration = "0s"): number {
  const parsed = parseDurationMs(duration);
  return parsed.ok ? parsed.value / 1_000 : 0;
}
