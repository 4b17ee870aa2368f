/** From what people send to what is stored. The rules and the service ports come afterwards. */

import { artifactOf } from "../../../protocol/files/task-files.ts";
import type { App } from "../../../protocol/services/app.ts";
import type { HealthCheck } from "../../../protocol/services/checks.ts";
import type { Pod, PodEndpoint } from "../../../protocol/services/pod.ts";
import { isPod } from "../../../protocol/services/run-spec.ts";
import type {
  Container,
  PortDefinition,
  PortMapping,
} from "../../../protocol/services/task-fields.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { ok, type Result } from "../../../std/result.ts";
import { fileProblems, fileSizeProblems } from "../../task/files.ts";
import { TASK_DEFAULTS } from "../../task/long-fields.ts";
import { longForm } from "../../task/long-form.ts";
import { withBridgeMode } from "../../task/networks.ts";
import { checked, eachBelow, type Refusal, refuse } from "../../task/refusal.ts";
import { type Dialect, parse } from "../../task/schema.ts";
import { isOnHost } from "../../task/task-rules.ts";
import { unknownFieldWarnings } from "../../task/warnings.ts";
import { appSchema, READ_ONLY, type SentApp } from "./app-schema.ts";
import {
  defaultInstances,
  defaultOptions,
  defaultPolicies,
  normalNetworks,
  withDefaultDrain,
  withDelay,
} from "./defaults.ts";
import { absoluteId, parentOf } from "./ids.ts";
import { type AppUpdate, withoutOldFields } from "./old-fields.ts";
import { podSchema } from "./pod-schema.ts";
import { withRecordedDefaults } from "./recorded-defaults.ts";
import type { Reading } from "./tree.ts";

/** MERGE keeps the stored value of each field that is not given. */
export type UpdateMode = "REPLACE" | "MERGE";

const APP_DEFAULTS = {
  ...TASK_DEFAULTS,
  instances: 1,
  executor: "",
  requirePorts: false,
  healthChecks: [],
  readinessChecks: [],
  killSelection: "YOUNGEST_FIRST",
  backoffSeconds: 1,
  backoffFactor: 1.15,
  maxLaunchDelaySeconds: 300,
  dependencies: [],
} satisfies Partial<App>;

const RESIDENCY = {
  relaunchEscalationTimeoutSeconds: 3600,
  taskLostBehavior: "WAIT_FOREVER",
} as const;
const DEFAULT_PORT: PortDefinition = { port: 0, protocol: "tcp", name: "default", labels: {} };
const ANY_MAPPING: PortMapping = { containerPort: 0, servicePort: 0, protocol: "tcp", labels: {} };

export function readApp(
  id: string,
  document: unknown,
  reading: Reading,
  mode: UpdateMode,
): Result<App, Refusal> {
  const { dialect, tree } = reading;
  const long = dialect === "RIMROCK" ? longForm(document, "service") : ok(document);
  if (!long.ok) return long;
  const sent = parse(appSchema, long.value, dialect);
  if (!sent.ok) return sent;
  const found = tree.spec(id);
  const stored = found === undefined || isPod(found) ? undefined : found;
  const modern = withoutOldFields(sent.value, stored);
  if (!modern.ok) return modern;
  const { id: _, ...update } = modern.value;
  const base = mode === "MERGE" ? stored : undefined;
  const app = { id, ...APP_DEFAULTS, ...base, ...update };
  const networking = networkingOf(update, base, dialect);
  if (!networking.ok) return networking;
  const isUnmapped =
    update.container?.portMappings?.length && !networking.value.container?.portMappings;
  reading.dropped?.set(id, [
    ...unknownFieldWarnings(long.value, sent.value, READ_ONLY),
    ...(isUnmapped
      ? [
          "container.portMappings is ignored, because the service uses the host's network. To map ports, use a bridge network.",
        ]
      : []),
  ]);
  const rimrock = { ...(base?.rimrock ?? defaultOptions(dialect, stored)), ...update.rimrock };
  const volumes = app.container?.volumes ?? [];
  const { labels, acceptedResourceRoles } = app;
  const traits = { id, labels, rimrock, volumes, acceptedResourceRoles, networks: app.networks };
  const instances = update.instances ?? base?.instances ?? defaultInstances(traits, reading);
  const defaults = defaultPolicies({ ...traits, instances, upgrade: app.upgradeStrategy }, reading);
  const read: App = withoutUndefined({
    ...app,
    instances,
    ...networking.value,
    role: update.role || (base?.role ?? defaults.role),
    healthChecks: app.healthChecks.map((check) => normalHealthCheck(check, dialect)),
    check: app.check && withDelay(app.check, dialect),
    upgradeStrategy: defaults.upgrade,
    unreachableStrategy: app.unreachableStrategy ?? defaults.unreachableStrategy,
    dependencies: [...new Set(app.dependencies.map((path) => absoluteId(path, parentOf(id))))],
    residency:
      app.residency ?? (volumes.some(({ persistent }) => persistent) ? RESIDENCY : undefined),
    rimrock,
  });
  const drained = withDefaultDrain(read, update.rimrock, reading);
  const hasStrategy = Boolean(update.upgradeStrategy);
  const given = { ...update.rimrock, hasStrategy, isMerge: base !== undefined };
  return ok(withRecordedDefaults(drained, given, reading));
}

type Networking = Pick<App, "networks" | "container" | "portDefinitions" | "requirePorts">;

function networkingOf(
  update: AppUpdate,
  base: App | undefined,
  dialect: Dialect,
): Result<Networking, Refusal> {
  const {
    container,
    portDefinitions = [DEFAULT_PORT],
    requirePorts = false,
    ...app
  } = { ...base, ...update };
  const named = normalNetworks(app.networks ?? []);
  const networks = container?.type === "DOCKER" ? named : withBridgeMode(named);
  if (isOnHost(networks)) {
    if (dialect === "RIMROCK" && update.container?.portMappings?.length) {
      const advice = 'add "networks": [{"mode": "container/bridge"}]';
      return refuse("/container/portMappings", `are not allowed with host-networking; ${advice}`);
    }
    const unmapped = container && withoutUndefined({ ...container, portMappings: undefined });
    return ok({ networks, container: unmapped, portDefinitions, requirePorts });
  }
  if (base?.portDefinitions?.length && !update.portDefinitions && !update.container) {
    return refuse("", "portDefinitions are only allowed with host-networking");
  }
  // In segments, routers would serve Marathon's default port, on which nothing listens.
  const usual = networks[0]?.segments ? [] : [{ ...ANY_MAPPING, name: "default" }];
  const mappings = [...(container?.portMappings ?? usual)];
  while (mappings.length < (update.portDefinitions?.length ?? 0)) mappings.push(ANY_MAPPING);
  const isBridged = networks[0]?.mode === "container/bridge";
  const portMappings = isBridged
    ? mappings.map((mapping) => ({ ...mapping, hostPort: mapping.hostPort ?? 0 }))
    : mappings;
  const mapped: Container = { type: "MESOS", volumes: [], ...container, portMappings };
  return ok({ networks, container: mapped, portDefinitions: undefined, requirePorts: false });
}

/** Drops the fields that the check's protocol does not read. Clients send them all. */
function normalHealthCheck(
  sent: NonNullable<SentApp["healthChecks"]>[number],
  dialect: Dialect,
): HealthCheck {
  const {
    path,
    port,
    portIndex,
    ignoreHttp1xx = false,
    ipProtocol = "IPv4",
    ...check
  } = withDelay(sent, dialect);
  if (check.protocol === "COMMAND") return check;
  return withoutUndefined({
    ...check,
    ...(check.protocol.includes("HTTP") && { path }),
    ...(check.protocol.startsWith("HTTP") && { ignoreHttp1xx }),
    port,
    portIndex: portIndex ?? (port === undefined ? 0 : undefined),
    ipProtocol,
  });
}

export function readPod(id: string, document: unknown, reading: Reading): Result<Pod, Refusal> {
  const { dialect, tree } = reading;
  const sent = parse(podSchema, document, dialect);
  if (!sent.ok) return sent;
  const { scheduling, ...pod } = sent.value;
  if (pod.rimrock?.portVariable)
    return refuse("/rimrock/portVariable", "a pod has no $PORT; listen on $ENDPOINT_NAME");
  const rimrock = { ...defaultOptions(dialect, tree.spec(id)), ...pod.rimrock };
  const { constraints, acceptedResourceRoles = [] } = scheduling.placement;
  const traits = { ...pod, id, rimrock, acceptedResourceRoles };
  const instances = pod.scaling.instances ?? defaultInstances(traits, reading);
  const defaults = defaultPolicies({ ...traits, instances, upgrade: scheduling.upgrade }, reading);
  reading.dropped?.set(id, unknownFieldWarnings(document, sent.value, READ_ONLY));
  const networks = withBridgeMode(normalNetworks(pod.networks));
  // Only a named network lets clients reach an endpoint without a port of the agent.
  const hasOwnAddress = networks[0]?.mode === "container";
  const read: Pod = {
    ...pod,
    id,
    scaling: { ...pod.scaling, instances },
    role: pod.role ?? defaults.role,
    networks,
    containers: pod.containers.map(({ healthCheck, check, files = [], ...container }) => ({
      ...container,
      artifacts: [...container.artifacts, ...files.map(artifactOf)],
      endpoints: container.endpoints.map((it) => (hasOwnAddress ? it : withHostPort(it))),
      ...(healthCheck && { healthCheck: withDelay(healthCheck, dialect) }),
      ...(check && { check: withDelay(check, dialect) }),
    })),
    scheduling: {
      ...scheduling,
      placement: {
        constraints,
        ...(acceptedResourceRoles.length > 0 && { acceptedResourceRoles }),
      },
      upgrade: defaults.upgrade,
      unreachableStrategy: scheduling.unreachableStrategy ?? defaults.unreachableStrategy,
    },
    rimrock,
  };
  const drained = withDefaultDrain(read, pod.rimrock, reading);
  const given = { ...pod.rimrock, hasStrategy: Boolean(scheduling.upgrade), isMerge: false };
  return checked(withRecordedDefaults(drained, given, reading), [
    ...eachBelow("/containers", pod.containers, ({ files = [], volumeMounts }) =>
      fileProblems(
        files,
        volumeMounts.map(({ mountPath }) => mountPath),
      ),
    ),
    ...fileSizeProblems(
      pod.containers.flatMap(({ files = [] }) => files),
      "service",
    ),
  ]);
}

function withHostPort({ name, containerPort, hostPort = 0, ...rest }: PodEndpoint): PodEndpoint {
  return withoutUndefined({ name, containerPort, hostPort, ...rest });
}
