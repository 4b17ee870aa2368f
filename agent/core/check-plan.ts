/** The times of a check, with Mesos' defaults, and what counts as healthy (semantics.md#checks). */
import type { HttpResponse, ReadinessCheck } from "../../worker/protocol/rimrock/checks.ts";
import { healthChecksOf } from "../../worker/protocol/task-checks.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { unreachable } from "../../worker/std/assert.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

const DELAY_S = 15;
const INTERVAL_S = 10;
const TIMEOUT_S = 20;
const GRACE_S = 10;
const FAILURES_TO_KILL = 3;
const READINESS_INTERVAL_S = 30;
const READINESS_TIMEOUT_S = 10;

interface Plan {
  /** From the task's start to the first check. */
  readonly delayMs: number;
  /** From the end of one check to the start of the next. */
  readonly intervalMs: number;
  /** Undefined: no timeout. */
  readonly timeoutMs: number | undefined;
  /** From the task's start: failures before the first success do not count. */
  readonly graceMs: number;
  /** Consecutive failures. */
  readonly failuresToKill: number;
}

/** `index`: its place among the task's checks of that purpose. */
export type PlannedCheck = { readonly kind: CheckKind; readonly plan: Plan } & (
  | { readonly purpose: "CHECK"; readonly check: mesos.CheckInfo }
  | {
      readonly purpose: "HEALTH";
      readonly check: mesos.HealthCheck;
      readonly index: number;
      readonly ignoresHttp1xx: boolean;
      /** The consecutive failures that make a healthy task unhealthy. */
      readonly retries: number;
    }
  | { readonly purpose: "READINESS"; readonly check: ReadinessCheck; readonly index: number }
);

export function plannedChecks(task: mesos.TaskInfo): readonly PlannedCheck[] {
  const { check: plain, rimrock } = task;
  const all: PlannedCheck[] = [];
  if (plain) all.push({ kind: "CHECK", purpose: "CHECK", check: plain, plan: checkPlan(plain) });
  for (const [index, check] of healthChecksOf(task).entries()) {
    const neverKills = rimrock !== undefined && check.consecutive_failures === 0;
    all.push({
      kind: index === 0 ? "HEALTH" : `HEALTH-${index}`,
      purpose: "HEALTH",
      check,
      index,
      plan: {
        ...healthPlan(check),
        ...(neverKills && { failuresToKill: Number.POSITIVE_INFINITY }),
      },
      ignoresHttp1xx: rimrock?.ignoring_http_1xx?.includes(index) === true,
      retries: rimrock?.retries ?? 1,
    });
  }
  for (const [index, check] of (rimrock?.readiness_checks ?? []).entries()) {
    const { interval_seconds = READINESS_INTERVAL_S, timeout_seconds = READINESS_TIMEOUT_S } =
      check;
    const plan = checkPlan({ delay_seconds: 0, interval_seconds, timeout_seconds });
    all.push({ kind: `READINESS-${index}`, purpose: "READINESS", check, index, plan });
  }
  return all;
}

export function plannedCheck(task: mesos.TaskInfo, kind: CheckKind): PlannedCheck | undefined {
  return plannedChecks(task).find((each) => each.kind === kind);
}

/** Whether the check goes to the address that clients use, and not to loopback. */
export function isAtAddress({ rimrock }: mesos.TaskInfo, check: PlannedCheck): boolean {
  if (check.purpose === "READINESS") return rimrock?.readiness_at_address === true;
  return check.purpose === "HEALTH" && rimrock?.at_address?.includes(check.index) === true;
}

function checkPlan(check: mesos.CheckInfo): Plan {
  return { ...times(check), graceMs: 0, failuresToKill: Number.POSITIVE_INFINITY };
}

function healthPlan(check: mesos.HealthCheck): Plan {
  return {
    ...times(check),
    graceMs: 1_000 * (check.grace_period_seconds ?? GRACE_S),
    failuresToKill: check.consecutive_failures ?? FAILURES_TO_KILL,
  };
}

function times(check: mesos.CheckInfo | mesos.HealthCheck) {
  const { delay_seconds, interval_seconds, timeout_seconds } = check;
  const timeout = timeout_seconds ?? TIMEOUT_S;
  return {
    delayMs: 1_000 * (delay_seconds ?? DELAY_S),
    intervalMs: 1_000 * (interval_seconds ?? INTERVAL_S),
    timeoutMs: timeout === 0 ? undefined : 1_000 * timeout,
  };
}

/** The error continues a sentence. */
export function isHealthy(
  result: CheckResult,
  check: mesos.HealthCheck | undefined,
): Result<void, string> {
  switch (result.kind) {
    case "EXIT_CODE":
      return result.code === 0 ? ok(undefined) : err(`the command exited with code ${result.code}`);
    case "STATUS_CODE":
      return isGoodStatus(result.code, check?.http?.statuses)
        ? ok(undefined)
        : err(`the response had HTTP status ${result.code}`);
    case "CONNECTION":
      return result.succeeded ? ok(undefined) : err(result.why ?? "connection failed");
    case "NUMBER":
      return ok(undefined);
    case "NONE":
      return err(result.why);
    default:
      return unreachable(result);
  }
}

/** `statuses`: the codes that the framework considers healthy, if it lists any. */
function isGoodStatus(code: number, statuses: readonly number[] | undefined): boolean {
  if (statuses !== undefined && statuses.length > 0) return statuses.includes(code);
  return code >= 200 && code < 400;
}

/** Names one of a task's checks, which all run independently. */
export type CheckKind = "CHECK" | "HEALTH" | `${"HEALTH" | "READINESS" | "GAUGE"}-${number}`;

export type HttpContent = Omit<HttpResponse, "status">;

export type CheckResult = CheckOutcome & {
  /** It passed on loopback, and the task's address refuses connections. */
  readonly isOnlyOnLoopback?: boolean;
};

type CheckOutcome =
  | { readonly kind: "EXIT_CODE"; readonly code: number }
  | { readonly kind: "STATUS_CODE"; readonly code: number; readonly content?: HttpContent }
  /** `why`: the reason for a failed connection. */
  | { readonly kind: "CONNECTION"; readonly succeeded: boolean; readonly why?: string }
  /** Only for a gauge. */
  | { readonly kind: "NUMBER"; readonly value: number }
  /** The check timed out or could not run. `why` continues a sentence. */
  | { readonly kind: "NONE"; readonly why: string };

/** The status of a check that has no result. */
export function emptyStatus(check: mesos.CheckInfo): mesos.CheckStatusInfo {
  return checkStatusInfo(check.type, { kind: "NONE", why: "" });
}

/** Converts a result to the form that task statuses carry. */
export function checkStatusInfo(
  type: mesos.CheckInfoType | undefined,
  result: CheckResult,
): mesos.CheckStatusInfo {
  switch (type) {
    case "COMMAND":
      return {
        type,
        command: result.kind === "EXIT_CODE" ? { exit_code: result.code } : {},
      };
    case "HTTP":
      return { type, http: result.kind === "STATUS_CODE" ? { status_code: result.code } : {} };
    case "TCP":
      return {
        type,
        tcp: result.kind === "CONNECTION" ? { succeeded: result.succeeded } : {},
      };
    case "UNKNOWN":
    case undefined:
      return {};
    default:
      return unreachable(type);
  }
}
