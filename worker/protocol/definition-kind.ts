/** Recognizes what a document describes, including the files of Compose and Kubernetes. */

import { isObject } from "./wire/descriptor.ts";

export const definitionKinds = ["service", "job", "run"] as const;
export type DefinitionKind = (typeof definitionKinds)[number];

type Document = Readonly<Record<string, unknown>>;

/** Fields that only this kind has. `instances` counts last, because a run has it too. */
const OWN_FIELDS: readonly (readonly [DefinitionKind, string])[] = [
  ["service", "id containers apps pods groups healthChecks readinessChecks portDefinitions"],
  ["service", "rimrock dependencies upgradeStrategy unreachableStrategy check requirePorts"],
  ["job", "schedule parents when parameters missed overlap queueLimit retries backoff alarms"],
  ["job", "timeLimitSeconds startDeadlineSeconds allowedHours pauseAfterFailures description"],
  ["job", "owner highPriority softError chronos"],
  ["run", "tasks workdir attributes timeoutSeconds secretFiles imageSecret"],
  ["service", "instances"],
];

const NAME_SHOWN = 40;
const GUIDE = "See docs/guides/from-kubernetes.md";
const CONTAINER_FIELDS =
  "keep image; write command, env as NAME: VALUE, cpus and mem from the resource requests";
const AS_SERVICE = `Run 'rimrock init service', then from its container ${CONTAINER_FIELDS}, ports from containerPort, and instances from replicas`;
const AS_ENDPOINTS =
  "Rimrock has no such object: list the ports in the service's own file, and reach it through 'rimrock service endpoints' or 'rimrock service proxy'";

/** What to do instead, by Kubernetes kind. */
const KUBERNETES: ReadonlyMap<unknown, string> = new Map([
  ["Deployment", AS_SERVICE],
  ["ReplicaSet", AS_SERVICE],
  ["Pod", AS_SERVICE],
  [
    "StatefulSet",
    `${AS_SERVICE}. Add 'rimrock: {set: {}}' and volumes, so that each instance keeps its identity and data`,
  ],
  ["DaemonSet", `${AS_SERVICE}. Add 'rimrock: {everyAgent: true}' to run on every machine`],
  [
    "CronJob",
    `Run 'rimrock init job', copy the schedule, then from its container ${CONTAINER_FIELDS}`,
  ],
  ["Job", "Use 'rimrock run --detach --image IMAGE -- COMMAND', or 'rimrock init job' for retries"],
  ["Service", AS_ENDPOINTS],
  ["Ingress", "List the hostnames in the service's own file, as 'rimrock: {hosts: [HOST]}'"],
  [
    "Secret",
    "Store each value with 'rimrock secret set NAME', and use it as {secret: NAME} in env",
  ],
  [
    "ConfigMap",
    "Put the values into env in the service's file, or list its files in the field files",
  ],
  ["PersistentVolumeClaim", "Add 'volumes: [{name: data, size: 1G}]' to the service's file"],
]);

/** Undefined if neither `kind` nor any other field shows it. */
export function kindOfDefinition(document: Document): DefinitionKind | undefined {
  const has = (field: string) => (document[field] ?? undefined) !== undefined;
  return namedKind(document) ?? OWN_FIELDS.find(([, fields]) => fields.split(" ").some(has))?.[0];
}

export function namedKind({ kind }: Document): DefinitionKind | undefined {
  return definitionKinds.find((each) => typeof kind === "string" && each === kind.toLowerCase());
}

/** Explains a document that was written for another system. */
export function foreignFormat(document: unknown): string | undefined {
  if (!isObject(document)) return undefined;
  const { apiVersion, kind, services, Job, TaskGroups } = document;
  if (typeof apiVersion === "string" && typeof kind === "string") {
    const advice = KUBERNETES.get(kind) ?? "Run 'rimrock init' for a service or job file";
    const what = `a Kubernetes manifest (kind ${kind.slice(0, NAME_SHOWN)})`;
    return `This is ${what}, which Rimrock cannot read. ${advice}. ${GUIDE}.`;
  }
  if (isObject(services) && document.id === undefined)
    return "This is a Docker Compose file. Apply it by itself, with 'rimrock apply -f FILE'.";
  return isObject(Job) || Array.isArray(TaskGroups) ? NOMAD_JOB : undefined;
}

export const NOMAD_JOB = [
  "This is a Nomad job, which Rimrock cannot read. Run 'rimrock init service' (for a batch or",
  "periodic job, 'rimrock init job'), and copy the task's image, command, env and resources into",
  `the new file. ${GUIDE}.`,
].join(" ");
