/** An app as it is sent. Every field is optional, because an update may give any of them. */

import * as v from "valibot";
import { CHECKS_PER_TASK } from "../../../protocol/task-checks.ts";
import { taskEntries } from "../../task/long-fields.ts";
import { SHORT_FIELDS } from "../../task/long-form.ts";
import {
  amount,
  fields,
  filledText,
  flag,
  listOf,
  matching,
  oneOf,
  seconds,
  text,
  whole,
} from "../../task/schema.ts";
import { labels, networkName, port, portEntries, uri, word } from "../../task/task-schema.ts";
import * as shared from "./shared-schema.ts";

const healthCheck = fields({
  protocol: v.optional(
    oneOf("HTTP", "HTTPS", "TCP", "COMMAND", "MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP"),
    "HTTP",
  ),
  path: v.optional(shared.httpPath),
  ...shared.checkedPort,
  command: v.optional(fields({ value: shared.script })),
  args: v.optional(v.pipe(listOf(word), v.readonly())),
  ...shared.healthTimes,
  ignoreHttp1xx: v.optional(flag),
  ipProtocol: v.optional(oneOf("IPv4", "IPv6")),
});

const readinessCheck = fields({
  name: v.optional(
    v.pipe(filledText, v.maxBytes(63, "must not be longer than 63 bytes")),
    "readinessCheck",
  ),
  protocol: v.optional(oneOf("HTTP", "HTTPS"), "HTTP"),
  path: v.optional(shared.httpPath, "/"),
  portName: v.optional(text, "http-api"),
  intervalSeconds: v.optional(seconds, 30),
  timeoutSeconds: v.optional(seconds, 10),
  httpStatusCodesForReady: v.optional(
    v.pipe(listOf(whole(100, 999)), v.nonEmpty("must not be empty")),
    [200],
  ),
  preserveLastResponse: v.optional(flag, false),
});

const ipAddress = fields(
  {
    networkName: v.optional(networkName),
    labels: v.optional(labels),
    discovery: v.optional(
      fields({ ports: v.optional(listOf(fields({ number: port, ...portEntries })), []) }),
    ),
  },
  ["groups"],
);

const residency = fields({
  relaunchEscalationTimeoutSeconds: v.optional(whole(0), 3600),
  taskLostBehavior: v.optional(oneOf("WAIT_FOREVER", "RELAUNCH_AFTER_TIMEOUT"), "WAIT_FOREVER"),
});

export const READ_ONLY = [
  "version",
  "versionInfo",
  "deployments",
  "tasks",
  "tasksStaged",
  "tasksRunning",
  "tasksHealthy",
  "tasksUnhealthy",
  "taskStats",
  "tasksStats",
  "lastTaskFailure",
  "readinessCheckResults",
];

export const appSchema = fields(
  {
    ...taskEntries,
    id: v.optional(text),
    instances: v.optional(shared.instances),
    // Marathon's web interface sends an empty role for "not given".
    role: v.optional(v.lazy((given) => (given === "" ? v.literal("") : shared.role))),
    acceptedResourceRoles: v.optional(v.pipe(listOf(shared.role), v.nonEmpty("must not be empty"))),
    executor: v.optional(matching(/^(|\/\/cmd|(?!.{1025})\/?[^/]+(\/[^/]+)*)$/s)),
    executorResources: v.optional(shared.executorResources),
    portDefinitions: v.optional(listOf(fields({ port: v.optional(port, 0), ...portEntries }))),
    requirePorts: v.optional(flag),
    healthChecks: v.optional(listOf(healthCheck, CHECKS_PER_TASK)),
    readinessChecks: v.optional(listOf(readinessCheck, CHECKS_PER_TASK)),
    check: v.optional(shared.check),
    upgradeStrategy: v.optional(shared.upgradeStrategy),
    unreachableStrategy: v.optional(shared.unreachableStrategy),
    killSelection: v.optional(shared.killSelection),
    backoffSeconds: v.optional(seconds),
    backoffFactor: v.optional(amount(1)),
    maxLaunchDelaySeconds: v.optional(seconds),
    dependencies: v.optional(shared.dependencies),
    residency: v.optional(residency),
    rimrock: v.optional(shared.rimrock),
    // The rest are old fields.
    ports: v.optional(listOf(port)),
    uris: v.optional(listOf(uri)),
    ipAddress: v.optional(ipAddress),
    storeUrls: v.optional(
      v.pipe(listOf(text), v.empty("the artifact store is not supported; use fetch")),
    ),
  },
  READ_ONLY,
  [...SHORT_FIELDS, "kind", "name"],
);

export type SentApp = v.InferOutput<typeof appSchema>;
