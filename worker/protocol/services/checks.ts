/** The checks of apps and pods, as stored. Times may be fractions of a second. */

export interface CheckTimes {
  readonly intervalSeconds: number;
  readonly timeoutSeconds: number;
  readonly delaySeconds: number;
}

export interface HealthTimes extends CheckTimes {
  readonly gracePeriodSeconds: number;
  /** 0 never kills. */
  readonly maxConsecutiveFailures: number;
}

type NetworkProtocol = "HTTP" | "HTTPS" | "TCP";

/** The agent runs every kind. */
export interface HealthCheck extends HealthTimes {
  readonly protocol: NetworkProtocol | `MESOS_${NetworkProtocol}` | "COMMAND";
  readonly path?: string | undefined;
  readonly port?: number | undefined;
  readonly portIndex?: number | undefined;
  readonly command?: { readonly value: string } | undefined;
  readonly ignoreHttp1xx?: boolean | undefined;
  readonly ipProtocol?: "IPv4" | "IPv6" | undefined;
}

export interface ReadinessCheck {
  readonly name: string;
  readonly protocol: "HTTP" | "HTTPS";
  readonly path: string;
  readonly portName: string;
  readonly intervalSeconds: number;
  readonly timeoutSeconds: number;
  readonly httpStatusCodesForReady: readonly number[];
  readonly preserveLastResponse: boolean;
}

/** Has exactly one of the two. */
export interface Command {
  readonly shell?: string | undefined;
  readonly argv?: readonly string[] | undefined;
}

/** A pod names an endpoint; an app gives a number or an index. */
export interface CheckedPort {
  readonly endpoint?: string | undefined;
  readonly port?: number | undefined;
  readonly portIndex?: number | undefined;
}

interface HttpProbe extends CheckedPort {
  readonly path?: string | undefined;
  readonly scheme?: "HTTP" | "HTTPS" | undefined;
}

/** Has exactly one of the three. */
export interface Probe {
  readonly http?: HttpProbe | undefined;
  readonly tcp?: CheckedPort | undefined;
  readonly exec?: { readonly command: Command } | undefined;
}

/** Its result is shown, and kills nothing. */
export type Check = Probe & CheckTimes;

export type PodHealthCheck = Probe & HealthTimes;
