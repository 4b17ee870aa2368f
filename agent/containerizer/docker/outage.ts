/** Notices that the Docker daemon stays down, and which of its containers went down with it. */

import { readIfReadable } from "../../system/files.ts";
import { identityOf } from "../supervisor/ends.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import type { Engine } from "./engine.ts";
import type { Inspected } from "./inspected.ts";

/** A restart of the daemon takes less. */
const OUTAGE_MS = 15_000;
/** A daemon that hangs keeps its event stream open, so only a request shows it. */
const PING_MS = 10_000;

export class Outage {
  readonly #engine: Engine;
  #sinceMs: number | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** The last request got no response. */
  get isSuspected(): boolean {
    return this.#sinceMs !== undefined;
  }

  suspect(): void {
    this.#sinceMs ??= performance.now();
  }

  /** Pings the daemon. Returns a clause once it has not responded for `OUTAGE_MS`. */
  async check(): Promise<string | undefined> {
    const startMs = performance.now();
    const ping = { method: "GET", path: "/_ping", operation: "respond", idleMs: PING_MS } as const;
    const response = await this.#engine.stream(ping);
    if (response.ok) response.value.resume();
    if (response.ok || response.error.code !== "DOCKER_UNREACHABLE") {
      this.#sinceMs = undefined;
      return undefined;
    }
    this.#sinceMs ??= startMs;
    if (performance.now() - this.#sinceMs < OUTAGE_MS) return undefined;
    return `the Docker daemon at ${this.#engine.socketPath} is not responding (start or restart it)`;
  }
}

/** Undefined if the PID is of another PID namespace, where it would name an unrelated process. */
export function initOf({ pid, dockerId }: Inspected): ProcessIdentity | undefined {
  const isOwn = pid !== undefined && readIfReadable(`/proc/${pid}/cgroup`)?.includes(dockerId);
  return isOwn ? identityOf(pid) : undefined;
}

/** `why`: undefined once the outage is over. */
export function outageText(socketPath: string, why: string | undefined): string {
  return why === undefined
    ? `the Docker daemon at ${socketPath} is reachable again`
    : `the Docker daemon at ${socketPath} is unreachable (${why}); Docker tasks will be checked when it is reachable again`;
}
