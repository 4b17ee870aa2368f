/** The checks of apps and pods, as stored. Times may be fractions of a second. */

export interface CheckTimes {
  /** The time between checks. Default: 60. */
  readonly intervalSeconds: number;
  /** A check that takes longer fails. Default: 20. */
  readonly timeoutSeconds: number;
  /** The time before the first check. Default: 0, or 15 through Marathon's API. */
  readonly delaySeconds: number;
}

export interface HealthTimes extends CheckTimes {
  /** Failures are ignored for this long after the start, until the first success. Default: 300. */
  readonly gracePeriodSeconds: number;
  /** The instance is replaced after this many failures in a row; 0 means never. Default: 3. */
  readonly maxConsecutiveFailures: number;
}

type NetworkProtocol = "HTTP" | "HTTPS" | "TCP";

/** The agent runs every kind. */
export interface HealthCheck extends HealthTimes {
  /** Default: `HTTP`. The `MESOS_` forms connect to 127.0.0.1, the others to the task's address. */
  readonly protocol: NetworkProtocol | `MESOS_${NetworkProtocol}` | "COMMAND";
  /** The path of the HTTP request. Default: `/`. */
  readonly path?: string | undefined;
  /** The port number to check, instead of `portIndex`. */
  readonly port?: number | undefined;
  /** Which of the service's ports to check, from 0. Default: 0. */
  readonly portIndex?: number | undefined;
  /** `{value: LINE}`: the shell line for the protocol `COMMAND`. Exit code 0 means healthy. */
  readonly command?: { readonly value: string } | undefined;
  /** Runs `command.value` as a program with these arguments, for an image without a shell. */
  readonly args?: readonly string[] | undefined;
  /** Treats a 1xx response as neither a success nor a failure. Default: false. */
  readonly ignoreHttp1xx?: boolean | undefined;
  /** Default: `IPv4`. */
  readonly ipProtocol?: "IPv4" | "IPv6" | undefined;
}

export interface ReadinessCheck {
  /** Default: `readinessCheck`. */
  readonly name: string;
  /** Default: `HTTP`. */
  readonly protocol: "HTTP" | "HTTPS";
  /** The path of the request. Default: `/`. */
  readonly path: string;
  /** The name of the port to check. Default: `http-api`. */
  readonly portName: string;
  /** The time between checks. Default: 30. */
  readonly intervalSeconds: number;
  /** A check that takes longer fails. Default: 10. */
  readonly timeoutSeconds: number;
  /** The status codes that mean ready. Default: `[200]`. */
  readonly httpStatusCodesForReady: readonly number[];
  /** Keeps the last response, so that the API can show it. Default: false. */
  readonly preserveLastResponse: boolean;
}

/** Has exactly one of the two. */
export interface Command {
  readonly shell?: string | undefined;
  readonly argv?: readonly string[] | undefined;
}

/** A pod names an endpoint; an app gives a number or an index. */
export interface CheckedPort {
  /** In a pod: the name of the endpoint to check. */
  readonly endpoint?: string | undefined;
  /** The port number to check. */
  readonly port?: number | undefined;
  /** Which of the service's ports to check, from 0. */
  readonly portIndex?: number | undefined;
}

interface HttpProbe extends CheckedPort {
  /** The path of the request. */
  readonly path?: string | undefined;
  /** Default: `HTTP`. */
  readonly scheme?: "HTTP" | "HTTPS" | undefined;
}

/** Has exactly one of the three. */
export interface Probe {
  /** Sends an HTTP request. */
  readonly http?: HttpProbe | undefined;
  /** Opens a TCP connection. */
  readonly tcp?: CheckedPort | undefined;
  /** Runs `{command: {shell: LINE}}` or `{command: {argv: [...]}}` in the task. */
  readonly exec?: { readonly command: Command } | undefined;
}

/** Its result is shown, and kills nothing. */
export type Check = Probe & CheckTimes;

export type PodHealthCheck = Probe & HealthTimes;
