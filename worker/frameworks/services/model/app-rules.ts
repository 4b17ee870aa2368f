/** The rules for an app alone. */

import type { App } from "../../../protocol/services/app.ts";
import type { HealthCheck } from "../../../protocol/services/checks.ts";
import { executorSizesOf, type Port, portsOf } from "../../../protocol/services/run-spec.ts";
import { below, eachBelow, hasDuplicates, type Problems } from "../../task/refusal.ts";
import { taskProblems } from "../../task/task-rules.ts";
import { checkedPortProblems, checkProblems } from "./check-rules.ts";

export function* appProblems(app: App): Problems {
  const { portDefinitions = [], healthChecks, readinessChecks } = app;
  const ports = portsOf(app);
  yield* taskProblems(app);
  if (hasDuplicates(portDefinitions.map(({ name }) => name)))
    yield ["/portDefinitions", "Port names must be unique."];
  if (hasDuplicates(portDefinitions.map(({ port }) => port)))
    yield ["/portDefinitions", "Ports must be unique."];
  yield* eachBelow("/healthChecks", healthChecks, (check) => healthProblems(check, ports));
  yield* below("/check", checkProblems(app.check, ports));
  for (const [index, { portName }] of readinessChecks.entries()) {
    if (ports.some(({ name }) => name === portName)) continue;
    yield [
      `/readinessChecks(${index})/portName`,
      `No port definition reference for portName ${portName}`,
    ];
  }
  if (hasDuplicates(readinessChecks.map(({ name }) => name)))
    yield ["/readinessChecks", "Names must be unique."];
  if (executorSizesOf(app) === undefined) return;
  if (/\p{Cc}/u.test([app.executor, ...app.args].join()))
    yield ["/executor", "must not have control characters in its path or its args"];
  if (app.rimrock.checkHeaders !== undefined)
    yield ["/rimrock/checkHeaders", "cannot be used with a custom executor, which runs the checks"];
  if (healthChecks.length > 1 || readinessChecks.length > 0) {
    yield [
      "/executor",
      "a service with a custom executor may have only one health check and no readiness check, because the executor runs the checks",
    ];
  }
}

function* healthProblems(check: HealthCheck, ports: readonly Port[]): Problems {
  if (check.protocol === "COMMAND") {
    if (check.command === undefined) yield ["/command", "is required for the protocol COMMAND"];
    return;
  }
  if (check.command !== undefined) yield ["/command", "needs the protocol COMMAND"];
  if (check.args !== undefined) yield ["/args", "needs the protocol COMMAND"];
  yield* checkedPortProblems(check, ports);
}

/** What Marathon refuses although our agents can do it. */
export function* marathonAppProblems(app: App): Problems {
  const { container, healthChecks, readinessChecks } = app;
  const isDocker = container?.type === "DOCKER";
  if (app.cmd?.length === 1) yield ["/cmd", "must not be an empty string"];
  if (isDocker && app.gpus > 0) yield ["", "GPU resources only work with the Mesos containerizer"];
  if (isDocker && container.docker?.pullConfig) {
    yield ["/container/docker/pullConfig", "pullConfig is not supported with Docker containerizer"];
  }
  const isMesos = ({ protocol }: HealthCheck) => protocol.startsWith("MESOS_");
  if (healthChecks.filter(isMesos).length > 1)
    yield ["", "AppDefinition can contain at most one Mesos health check"];
  for (const [index, check] of healthChecks.entries()) {
    if (check.ipProtocol !== "IPv6" || (isDocker && isMesos(check))) continue;
    yield [
      `/healthChecks(${index})`,
      "IPv6 can only be used for container type DOCKER and Mesos http/https/tcp health checks",
    ];
  }
  if (readinessChecks.length > 1)
    yield ["/readinessChecks", `has size ${readinessChecks.length}, expected 1 or less`];
  for (const [index, { timeoutSeconds, intervalSeconds }] of readinessChecks.entries()) {
    if (timeoutSeconds < intervalSeconds) continue;
    yield [
      `/readinessChecks(${index})/timeoutSeconds`,
      `got ${timeoutSeconds}, expected less than ${intervalSeconds}`,
    ];
  }
}
