/** From a definition's checks to a TaskInfo's. The agent runs them inside the task's network. */

import type { App } from "../../../protocol/services/app.ts";
import type {
  Check,
  CheckedPort,
  CheckTimes,
  HealthCheck,
  PodHealthCheck,
  Probe,
} from "../../../protocol/services/checks.ts";
import type { PodContainer } from "../../../protocol/services/pod.ts";
import { isPod, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { healthChecksOf } from "../../../protocol/task-checks.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { assert } from "../../../std/assert.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import type { BoundPort } from "../../task/ports.ts";
import { changeKind } from "./difference.ts";
import { visitedHost } from "./hosts.ts";
import type { Launch } from "./launch-facts.ts";

type TaskChecks = Pick<mesos.TaskInfo, "check" | "health_check" | "rimrock">;
type Ports = readonly BoundPort[];

/** Marathon's own checks begin after one interval, or after this long if that is sooner. */
const FIRST_CHECK_SECONDS = 5;
/** An interval of 0 would keep a processor of the agent busy. */
const LEAST_INTERVAL_SECONDS = 0.05;
/** Marathon sends these, and readiness checks, to the address that clients get. */
const AT_ADDRESS: readonly HealthCheck["protocol"][] = ["HTTP", "HTTPS", "TCP"];

export function appChecks(
  { check, healthChecks, readinessChecks, rimrock }: App,
  ports: Ports,
  { allowsLoopback }: Pick<Launch, "allowsLoopback">,
): TaskChecks {
  const general = check && { check: checkInfo(check, ports) };
  if (healthChecks.length + readinessChecks.length === 0) return { ...general };
  const [first, ...others] = healthChecks.map((each) =>
    healthInfo(asProbe(each), ports, each.ipProtocol),
  );
  const readiness_checks = readinessChecks.map((each) => ({
    name: each.name,
    http: {
      scheme: each.protocol.toLowerCase(),
      port: portOf({ endpoint: each.portName }, ports),
      path: requestPath(each.path),
      statuses: each.httpStatusCodesForReady,
    },
    ...rhythmOf(each),
    preserve_last_response: each.preserveLastResponse,
  }));
  const ignoring_http_1xx = healthChecks.flatMap(({ ignoreHttp1xx }, index) =>
    ignoreHttp1xx ? index : [],
  );
  const at_address = healthChecks.flatMap(({ protocol }, index) =>
    AT_ADDRESS.includes(protocol) ? index : [],
  );
  const { retries, startIntervalSeconds, quiet } = rimrock.checkRules ?? {};
  return {
    ...general,
    ...(first && { health_check: first }),
    rimrock: {
      health_checks: others,
      readiness_checks,
      ignoring_http_1xx,
      ...(at_address.length > 0 && { at_address }),
      ...(readiness_checks.length > 0 && { readiness_at_address: true }),
      ...(allowsLoopback && { allows_loopback: true }),
      ...withoutUndefined({ retries, start_interval_seconds: startIntervalSeconds, quiet }),
    },
  };
}

export function containerChecks({ check, healthCheck }: PodContainer, ports: Ports): TaskChecks {
  return {
    ...(check && { check: checkInfo(check, ports) }),
    // Even when empty, `rimrock` asks the agent for Marathon's rules and for each check's result.
    ...(healthCheck && { health_check: healthInfo(healthCheck, ports), rimrock: {} }),
  };
}

/** `ports`: those of the whole instance. The agent sends the last header of each name. */
export function withHeaders(
  checks: TaskChecks,
  ports: Ports,
  { spec, checksHost }: Launch,
): TaskChecks {
  const { checkHeaders } = spec.rimrock;
  if (!checksHost && checkHeaders === undefined) return checks;
  const all = [
    checks.check,
    ...healthChecksOf(checks),
    ...(checks.rimrock?.readiness_checks ?? []),
  ];
  const checked = all.flatMap((check) => check?.http?.port ?? []);
  const http_headers = [
    ...[...new Set(checked)].flatMap((port) => {
      const index = ports.findIndex(({ listening }) => listening === port);
      const value = checksHost && visitedHost(spec, index);
      return value ? { name: "Host", value, port } : [];
    }),
    ...Object.entries(checkHeaders ?? {}).map(([name, value]) => ({ name, value })),
  ];
  if (checked.length === 0 || http_headers.length === 0) return checks;
  return { ...checks, rimrock: { ...checks.rimrock, http_headers } };
}

/** For the plan of a change from `stored`. */
export function headerWarnings(spec: RunSpec, stored: RunSpec | undefined): string[] {
  const { checkHeaders = {} } = spec.rimrock;
  const names = Object.keys(checkHeaders);
  const hasHttpCheck = isPod(spec)
    ? spec.containers.some(({ check, healthCheck }) => check?.http ?? healthCheck?.http)
    : spec.check?.http ||
      spec.readinessChecks.length > 0 ||
      spec.healthChecks.some(({ protocol }) => protocol.includes("HTTP"));
  if (!hasHttpCheck)
    return names.length > 0
      ? ["rimrock.checkHeaders has no effect, because the service has no HTTP check."]
      : [];
  if (stored === undefined || names.some((name) => /^host$/i.test(name))) return [];
  if (hasSameCheckHosts(stored, spec) || changeKind(stored, spec) === "RESTART") return [];
  return [
    `HTTP checks send the new Host only to new instances. To apply it now, run: rimrock service restart ${spec.id}`,
  ];
}

export function hasSameCheckHosts(before: RunSpec, after: RunSpec): boolean {
  if (!before.rimrock.hosts && !after.rimrock.hosts) return true;
  return portsOf(after).every(
    (_, index) => visitedHost(before, index) === visitedHost(after, index),
  );
}

export function execOf(value: string, { args }: HealthCheck): Probe["exec"] {
  return { command: args ? { argv: [value, ...args] } : { shell: value } };
}

function asProbe(check: HealthCheck): PodHealthCheck {
  const { protocol, command, intervalSeconds } = check;
  if (command !== undefined) return { ...check, exec: execOf(command.value, check) };
  const delaySeconds = protocol.startsWith("MESOS_")
    ? check.delaySeconds
    : Math.min(check.delaySeconds, intervalSeconds, FIRST_CHECK_SECONDS);
  if (protocol.endsWith("TCP")) return { ...check, delaySeconds, tcp: check };
  return {
    ...check,
    delaySeconds,
    http: { ...check, scheme: protocol.endsWith("HTTPS") ? "HTTPS" : "HTTP" },
  };
}

function healthInfo(
  check: PodHealthCheck,
  ports: Ports,
  protocol: mesos.NetworkInfoProtocol = "IPv4",
): mesos.HealthCheck {
  const { http, tcp, command, ...common } = checkInfo(check, ports);
  return {
    ...common,
    ...command,
    ...(http && {
      http: { ...http, protocol, scheme: check.http?.scheme?.toLowerCase() ?? "http" },
    }),
    ...(tcp && { tcp: { ...tcp, protocol } }),
    grace_period_seconds: check.gracePeriodSeconds,
    consecutive_failures: check.maxConsecutiveFailures,
  };
}

function checkInfo(check: Check, ports: Ports): mesos.CheckInfo {
  return { ...probeInfo(check, ports), ...rhythmOf(check), delay_seconds: check.delaySeconds };
}

function rhythmOf({ intervalSeconds, timeoutSeconds }: Omit<CheckTimes, "delaySeconds">) {
  return {
    interval_seconds: Math.max(intervalSeconds, LEAST_INTERVAL_SECONDS),
    timeout_seconds: timeoutSeconds,
  };
}

function probeInfo({ http, tcp, exec }: Probe, ports: Ports): mesos.CheckInfo {
  if (http !== undefined)
    return { type: "HTTP", http: { port: portOf(http, ports), path: requestPath(http.path) } };
  if (tcp !== undefined) return { type: "TCP", tcp: { port: portOf(tcp, ports) } };
  const { shell, argv } = exec?.command ?? {};
  const command = argv ? { shell: false, value: argv[0], arguments: argv } : { value: shell };
  return { type: "COMMAND", command: { command } };
}

function portOf({ port, portIndex, endpoint }: CheckedPort, ports: Ports): number {
  const named =
    portIndex === undefined ? ports.find(({ name }) => name === endpoint) : ports[portIndex];
  const number = port ?? named?.listening;
  assert(number !== undefined, "the checks of an accepted definition name its ports");
  return number;
}

function requestPath(path = "/"): string {
  return path.replace(/^\/?/, "/").replace(/[^\x21-\x7e]+/g, encodeURIComponent);
}
