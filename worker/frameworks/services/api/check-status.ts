/** Sums up the results of each of a service's checks. */

import type { CheckStatus } from "../../../protocol/services/answers.ts";
import type { CheckedPort, HealthCheck, Probe } from "../../../protocol/services/checks.ts";
import { APP_TASK, isPod, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { cutText } from "../../../std/cut-text.ts";
import { isRunning } from "../core/rows/instance-facts.ts";
import type { ServiceRow, Task } from "../core/rows.ts";
import { instancesOfService, isOutdated } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { execOf } from "../model/task-checks.ts";

const TEXT_LENGTH = 1_000;

interface Result {
  /** Undefined before the first result. */
  readonly passes: boolean | undefined;
  readonly cause?: string;
}

interface DefinedCheck {
  readonly kind: CheckStatus["kind"];
  readonly container?: string;
  readonly check: Probe & { readonly intervalSeconds: number };
  resultOf(task: Task): Result;
}

/** Outdated instances are left out, because they may have other checks. */
export function checkStatuses(state: State, { id, spec }: ServiceRow): readonly CheckStatus[] {
  const tasks = instancesOfService(state, id)
    .filter((it) => isRunning(it) && !isOutdated(state, it))
    .flatMap(({ launch }) => launch?.tasks ?? [])
    .filter((task) => task.state === "TASK_RUNNING");
  return checksOf(spec).map(({ kind, container, check, resultOf }) => {
    const results = tasks.filter(({ name }) => name === (container ?? APP_TASK)).map(resultOf);
    const count = (passes: Result["passes"]) => results.filter((it) => it.passes === passes).length;
    const failure = results.find(({ passes, cause }) => !passes && cause)?.cause;
    return {
      kind,
      container,
      probe: cutText(probeText(check, spec), TEXT_LENGTH),
      interval_seconds: check.intervalSeconds,
      passing: count(true),
      failing: count(false),
      unknown: count(undefined),
      failure: failure && cutText(failure, TEXT_LENGTH),
    };
  });
}

function checksOf(spec: RunSpec): readonly DefinedCheck[] {
  const health = (check: DefinedCheck["check"], at: number): DefinedCheck => ({
    kind: "health",
    check,
    resultOf: ({ health }) => ({
      passes: health[at]?.isAlive,
      cause: health[at]?.lastFailureCause,
    }),
  });
  const reports = (check: DefinedCheck["check"] | undefined): DefinedCheck[] =>
    check ? [{ kind: "report", check, resultOf: reportedResult }] : [];
  if (isPod(spec)) {
    return spec.containers.flatMap(({ name: container, healthCheck, check }) =>
      [...(healthCheck ? [health(healthCheck, 0)] : []), ...reports(check)].map((each) => ({
        ...each,
        container,
      })),
    );
  }
  const readiness = spec.readinessChecks.map(
    ({ name, protocol: scheme, path, portName: endpoint, intervalSeconds }): DefinedCheck => ({
      kind: "readiness",
      check: { http: { scheme, path, endpoint }, intervalSeconds },
      resultOf: (task) => {
        const result = task.readiness?.find((each) => each.name === name);
        return { passes: task.isReady || result?.ready, cause: result?.last_failure_cause };
      },
    }),
  );
  return [...spec.healthChecks.map(probeOf).map(health), ...readiness, ...reports(spec.check)];
}

function probeOf(check: HealthCheck): DefinedCheck["check"] {
  const { protocol, command, intervalSeconds } = check;
  if (command) return { exec: execOf(command.value, check), intervalSeconds };
  if (protocol.endsWith("TCP")) return { tcp: check, intervalSeconds };
  const scheme = protocol.endsWith("HTTPS") ? "HTTPS" : "HTTP";
  return { http: { ...check, scheme }, intervalSeconds };
}

function reportedResult({ check }: Task): Result {
  const [status, code] = [check?.http?.status_code, check?.command?.exit_code];
  if (status !== undefined)
    return { passes: status >= 200 && status < 400, cause: `HTTP status ${status}` };
  if (code !== undefined) return { passes: code === 0, cause: `exit code ${code}` };
  return { passes: check?.tcp?.succeeded };
}

function probeText({ http, tcp, exec }: Probe, spec: RunSpec): string {
  const portText = ({ port, endpoint, portIndex = 0 }: CheckedPort) =>
    `port ${port ?? endpoint ?? portsOf(spec)[portIndex]?.name ?? `#${portIndex}`}`;
  if (http) return `${http.scheme ?? "HTTP"} GET ${http.path ?? "/"} on ${portText(http)}`;
  if (tcp) return `TCP on ${portText(tcp)}`;
  return exec?.command.shell ?? exec?.command.argv?.join(" ") ?? "";
}
