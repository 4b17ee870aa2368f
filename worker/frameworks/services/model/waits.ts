/** The waits that a definition declares for one instance, in seconds. Defaults count as 0. */

import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { SAFE_OPTIONS } from "./defaults.ts";

const GRACE_SECONDS = 300;
/** Compose files get Docker's defaults. */
const DOCKER = { graceSeconds: 90, killSeconds: 10 };

export function startWaitOf(spec: RunSpec): number {
  const { proofSeconds, checkRules, set } = spec.rimrock;
  const checks = isPod(spec)
    ? spec.containers.flatMap((it) => it.healthCheck ?? [])
    : spec.healthChecks;
  const usual = checkRules ? DOCKER.graceSeconds : GRACE_SECONDS;
  return Math.max(
    ...checks.map(
      ({ delaySeconds, gracePeriodSeconds: grace }) => delaySeconds + (grace === usual ? 0 : grace),
    ),
    ifAbove(proofSeconds, SAFE_OPTIONS.proofSeconds),
    set?.waitSeconds ?? 0,
  );
}

export function stopWaitOf(spec: RunSpec): number {
  const killSeconds = isPod(spec)
    ? Math.max(...spec.containers.map((it) => it.lifecycle?.killGracePeriodSeconds ?? 0))
    : (spec.taskKillGracePeriodSeconds ?? 0);
  return (
    ifAbove(spec.rimrock.drainSeconds, SAFE_OPTIONS.drainSeconds) +
    ifAbove(killSeconds, DOCKER.killSeconds)
  );
}

function ifAbove(seconds: number, usual: number): number {
  return seconds > usual ? seconds : 0;
}
