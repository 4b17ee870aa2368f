/** A pod as it is sent: always whole. */

import * as v from "valibot";
import { files } from "../../task/files.ts";
import {
  amount,
  duration,
  fields,
  filledText,
  flag,
  listOf,
  megabytes,
  oneOf,
  refused,
  text,
  whole,
} from "../../task/schema.ts";
import * as task from "../../task/task-schema.ts";
import * as shared from "./shared-schema.ts";

const CONTAINERS_MAX = 64;

const endpoint = fields({
  name: task.name,
  containerPort: v.optional(task.port),
  hostPort: v.optional(task.port),
  protocol: v.optional(listOf(task.name, 16), ["tcp"]),
  labels: v.optional(task.labels, {}),
  networkNames: v.optional(listOf(text)),
});

const image = fields({
  kind: v.optional(v.pipe(oneOf("DOCKER", "APPC"), v.value("DOCKER", task.NO_APPC)), "DOCKER"),
  id: task.image,
  pullConfig: v.optional(task.secretReference),
  forcePull: v.optional(flag),
  labels: v.optional(task.labels),
});

const container = fields({
  name: task.name,
  resources: fields({
    cpus: v.optional(amount(0.001), 1),
    mem: v.optional(megabytes(amount(0.001)), 128),
    disk: v.optional(megabytes(amount(0)), 0),
    gpus: v.optional(whole(0), 0),
  }),
  resourceLimits: refused("limits are not supported in pods, whose containers share a cgroup"),
  exec: v.optional(fields({ command: shared.command, overrideEntrypoint: v.optional(flag) })),
  image: v.optional(image),
  endpoints: v.optional(listOf(endpoint), []),
  environment: v.optional(task.variables, {}),
  user: v.optional(filledText),
  labels: v.optional(task.labels, {}),
  healthCheck: v.optional(fields({ ...shared.probe, ...shared.healthTimes })),
  check: v.optional(shared.check),
  volumeMounts: v.optional(
    listOf(fields({ name: task.name, mountPath: task.path, readOnly: v.optional(flag) })),
    [],
  ),
  artifacts: v.optional(listOf(task.artifact), []),
  files: v.optional(files),
  lifecycle: v.optional(fields({ killGracePeriodSeconds: v.optional(duration(amount(0))) })),
  tty: v.optional(flag),
  linuxInfo: v.optional(task.linuxInfo),
});

const volume = fields({
  name: task.name,
  host: v.optional(task.path),
  persistent: v.optional(task.persistentDisk),
  secret: v.optional(filledText),
  external: refused("external volumes are not supported in pods"),
});

const constraint = fields({
  fieldName: text,
  operator: v.pipe(text, v.toUpperCase()),
  value: v.optional(task.constraintValue),
});

const backoff = fields({
  backoff: v.optional(amount(0), 1),
  backoffFactor: v.optional(amount(1), 1.15),
  maxLaunchDelay: v.optional(amount(0), 300),
});

const placement = fields({
  constraints: v.optional(listOf(constraint, task.CONSTRAINTS_MAX), []),
  acceptedResourceRoles: v.optional(listOf(shared.role)),
});

const scheduling = fields({
  backoff: v.optional(backoff, {}),
  upgrade: v.optional(shared.upgradeStrategy),
  placement: v.optional(placement, {}),
  killSelection: v.optional(shared.killSelection, "YOUNGEST_FIRST"),
  unreachableStrategy: v.optional(shared.unreachableStrategy),
});

const scaling = fields({
  kind: v.optional(oneOf("fixed"), "fixed"),
  instances: v.optional(shared.instances),
});

export const podSchema = fields(
  {
    id: v.optional(text),
    role: v.optional(shared.role),
    user: v.optional(filledText),
    labels: v.optional(task.labels, {}),
    environment: v.optional(task.variables, {}),
    secrets: v.optional(task.secrets, {}),
    containers: v.pipe(listOf(container, CONTAINERS_MAX), v.nonEmpty("must not be empty")),
    volumes: v.optional(listOf(volume), []),
    networks: v.optional(listOf(task.network), []),
    scaling: v.optional(scaling, {}),
    scheduling: v.optional(scheduling, {}),
    executorResources: v.optional(shared.executorResources, {}),
    linuxInfo: v.optional(task.linuxInfo),
    legacySharedCgroups: v.optional(flag),
    rimrock: v.optional(shared.rimrock),
  },
  ["version"],
);
