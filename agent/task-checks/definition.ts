/** A common form for checks and health checks. */
import type { CheckHeader, Gauge } from "../../worker/protocol/rimrock/checks.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { unreachable } from "../../worker/std/assert.ts";
import { type CheckKind, type PlannedCheck, plannedCheck } from "../core/check-plan.ts";

/** For a check that goes to the address that clients use. Its `host` is loopback all the same. */
export interface Target {
  readonly address: string;
  /** A response on loopback passes too. */
  readonly allowsLoopback: boolean;
  /** After such a response, find out whether the address accepts connections. */
  readonly isProbed: boolean;
}

export interface HttpCheck {
  readonly target?: Target;
  readonly type: "HTTP";
  readonly scheme: "http" | "https";
  readonly host: string;
  readonly port: number;
  readonly path: string;
  /** They replace the defaults, and earlier ones of the same name. */
  readonly headers?: readonly CheckHeader[];
  /** Takes the first answer even if it is a redirect, or an interim one that nothing follows. */
  readonly takesFirstAnswer?: boolean;
  readonly keepsContent?: boolean;
}

export interface TcpCheck {
  readonly target?: Target;
  readonly type: "TCP";
  readonly host: string;
  readonly port: number;
}

export type CheckDefinition =
  /** `reads`: what a gauge takes as its number. */
  | {
      readonly type: "COMMAND";
      readonly command: mesos.CommandInfo;
      readonly reads?: "OUTPUT" | "EXIT_CODE";
    }
  | { readonly type: "CPUS"; readonly windowMs: number }
  | HttpCheck
  | TcpCheck;

export interface Check {
  readonly definition: CheckDefinition;
  /** Undefined for no timeout. */
  readonly timeoutMs: number | undefined;
}

/** Undefined if the task has no such check, or one that the master would have rejected. */
export function checkOf(task: mesos.TaskInfo, kind: CheckKind): Check | undefined {
  const planned = plannedCheck(task, kind);
  const definition = planned && definitionOf(task, planned);
  return (
    definition && { definition: withHeaders(definition, task), timeoutMs: planned.plan.timeoutMs }
  );
}

function withHeaders(check: CheckDefinition, { rimrock }: mesos.TaskInfo): CheckDefinition {
  if (check.type !== "HTTP" || !rimrock?.http_headers?.length) return check;
  const headers = rimrock.http_headers.filter(({ port = check.port }) => port === check.port);
  return { ...check, headers };
}

export function checkOfGauge(gauge: Gauge): Check {
  const { output_of, exit_code_of, interval_seconds, timeout_seconds = 20 } = gauge;
  const value = output_of ?? exit_code_of;
  if (value === undefined) {
    const windowMs = Math.min(interval_seconds * 1_000, 2 ** 31 - 1);
    return { definition: { type: "CPUS", windowMs }, timeoutMs: undefined };
  }
  const reads = output_of === undefined ? "EXIT_CODE" : "OUTPUT";
  return {
    definition: { type: "COMMAND", command: { value }, reads },
    timeoutMs: timeout_seconds * 1_000,
  };
}

function definitionOf(task: mesos.TaskInfo, planned: PlannedCheck): CheckDefinition | undefined {
  switch (planned.purpose) {
    case "CHECK":
      return ofCheck(planned.check);
    case "HEALTH": {
      const { type, http } = planned.check;
      if (task.rimrock && type === "HTTP" && http)
        return { ...ofHttp(http), takesFirstAnswer: true };
      return ofHealthCheck(planned.check);
    }
    case "READINESS": {
      const { http, preserve_last_response } = planned.check;
      return { ...ofHttp(http), takesFirstAnswer: true, keepsContent: preserve_last_response };
    }
    default:
      return unreachable(planned);
  }
}

function ofCheck({ type, command, http, tcp }: mesos.CheckInfo): CheckDefinition | undefined {
  const host = hostOf(undefined);
  switch (type) {
    case "COMMAND":
      return command && { type, command: command.command };
    case "HTTP":
      return http && { type, scheme: "http", host, port: http.port, path: http.path ?? "/" };
    case "TCP":
      return tcp && { type, host, port: tcp.port };
    case "UNKNOWN":
    case undefined:
      return undefined;
    default:
      return unreachable(type);
  }
}

function ofHealthCheck(check: mesos.HealthCheck): CheckDefinition | undefined {
  const { type, command, http, tcp } = check;
  switch (type) {
    case "COMMAND":
      return command && { type, command };
    case "HTTP":
      return http && ofHttp(http);
    case "TCP":
      return tcp && { type, host: hostOf(tcp.protocol), port: tcp.port };
    case "UNKNOWN":
    case undefined:
      return undefined;
    default:
      return unreachable(type);
  }
}

function ofHttp(http: mesos.HealthCheckHTTPCheckInfo): HttpCheck {
  const { port, path = "/", protocol } = http;
  const scheme = http.scheme === "https" ? "https" : "http";
  return { type: "HTTP", scheme, host: hostOf(protocol), port, path };
}

/** The task's loopback address. */
function hostOf(protocol: mesos.NetworkInfoProtocol | undefined): string {
  return protocol === "IPv6" ? "::1" : "127.0.0.1";
}
