/** Converts when a Compose service starts, restarts and counts as healthy. */

import type { AppFile } from "../../../../worker/protocol/services/app.ts";
import { parseDurationMs } from "../../../../worker/std/duration.ts";
import { type Conversion, idOf } from "./model.ts";

type Lifecycle = Pick<AppFile, "healthChecks" | "dependencies" | "taskKillGracePeriodSeconds"> & {
  readonly rimrock: NonNullable<AppFile["rimrock"]>;
};

/** `askedStep`: the value of `x-rimrock.step`. */
export function lifecycleOf(conversion: Conversion, askedStep: unknown): Lifecycle {
  const { project, service } = conversion;
  const step = askedStep ?? isStep(conversion);
  return {
    healthChecks: step ? [] : healthChecksOf(conversion),
    dependencies: Object.keys(service.depends_on)
      .filter((other) => other in project.services)
      .map(idOf),
    taskKillGracePeriodSeconds: secondsOf(service.stop_grace_period ?? "10s"),
    rimrock: { ...(step === true && { step }) },
  };
}

/** The conditions under which other services depend on this one. */
function conditionsOn({ project, name }: Conversion): readonly string[] {
  return Object.values(project.services).flatMap((it) => it.depends_on[name]?.condition ?? []);
}

function isStep(conversion: Conversion): boolean {
  const { project, service, warn } = conversion;
  const { restart = "always", ports, healthcheck } = service;
  const conditions = conditionsOn(conversion);
  if (conditions.includes("service_completed_successfully")) return true;
  // Files for development also say "no" of their servers, often of all of them.
  const isOneShot =
    restart === "no" &&
    ports.length === 0 &&
    (conditions.length === 0 || (service.command != null && service.volumes.length === 0)) &&
    !service.expose &&
    !healthcheck &&
    Object.values(project.services).some((other) => other.restart !== "no");
  if (isOneShot)
    warn("restart", "it runs once, and must exit; for a server, add x-rimrock: {step: false}");
  else if (restart === "no" || restart.startsWith("on-failure"))
    warn(
      "restart",
      "it is restarted whenever it exits; to run it once, add x-rimrock: {step: true}",
    );
  return isOneShot;
}

/** The defaults are Docker's. As there, a failing check kills nothing. */
function healthChecksOf(conversion: Conversion): Lifecycle["healthChecks"] {
  const { healthcheck } = conversion.service;
  const { test, disable, interval, timeout, start_period, retries = 3 } = healthcheck ?? {};
  const [form, value, ...args] = test ?? [];
  if (disable || form === "NONE") return [];
  if (value === undefined) {
    if (healthcheck || conditionsOn(conversion).includes("service_healthy"))
      conversion.warn("healthcheck", "an image's HEALTHCHECK is not used; copy it to 'test'");
    return [];
  }
  const intervalSeconds = secondsOf(interval) || 30;
  const check = {
    protocol: "COMMAND",
    command: { value },
    ...(form === "CMD" && { args }),
    intervalSeconds,
    timeoutSeconds: secondsOf(timeout) || 30,
    gracePeriodSeconds: secondsOf(start_period) + retries * intervalSeconds,
    maxConsecutiveFailures: 0,
  } as const;
  return [check];
}

/** Compose has checked the text. */
function secondsOf(duration = "0s"): number {
  const parsed = parseDurationMs(duration);
  return parsed.ok ? parsed.value / 1_000 : 0;
}
