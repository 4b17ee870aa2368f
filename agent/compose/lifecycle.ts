/** Converts when a Compose service starts, restarts and counts as healthy. */

import type { AppFile } from "../../worker/protocol/services/app.ts";
import type { Dependency } from "../../worker/protocol/services/policies.ts";
import { parseDurationMs } from "../../worker/std/duration.ts";
import { type Conversion, idOf, type Service } from "./model.ts";

type Options = NonNullable<AppFile["rimrock"]>;
type Lifecycle = Pick<
  AppFile,
  "healthChecks" | "dependencies" | "taskKillGracePeriodSeconds" | "maxLaunchDelaySeconds"
> & { readonly rimrock: Options };

const CONDITIONS: Readonly<Record<string, Dependency["condition"]>> = {
  service_healthy: "healthy",
  service_completed_successfully: "completed",
};

const POLICIES: Readonly<Record<string, Options["restart"]>> = {
  always: "always",
  any: "always",
  "unless-stopped": "always",
  "on-failure": "on-failure",
  no: "no",
  none: "no",
};

/** Docker's longest delay between restarts. */
const RESTART_DELAY_MAX_SECONDS = 60;

/** `askedStep`: the value of `x-rimrock.step`. */
export function lifecycleOf(conversion: Conversion, askedStep: unknown): Lifecycle {
  const { project, service } = conversion;
  const step = askedStep === true;
  const checks = step ? undefined : healthCheckOf(conversion);
  const dependencies = Object.entries(service.depends_on)
    .filter(([other]) => other in project.services)
    .map(([other, it]) => [idOf(other), dependencyOf(it)] as const);
  return {
    healthChecks: checks?.healthChecks ?? [],
    dependencies: dependencies.map(([id]) => id),
    taskKillGracePeriodSeconds: secondsOf(service.stop_grace_period ?? "10s"),
    maxLaunchDelaySeconds: RESTART_DELAY_MAX_SECONDS,
    rimrock: {
      ...(step ? { step } : restartOf(conversion)),
      ...(dependencies.length > 0 && { dependsOn: Object.fromEntries(dependencies) }),
      ...checks?.rimrock,
    },
  };
}

function dependencyOf({
  condition = "",
  required,
  restart,
}: Service["depends_on"][string]): Dependency {
  return {
    condition: CONDITIONS[condition] ?? "started",
    ...(required === false && { required }),
    ...(restart && { restart }),
  };
}

/** How the services that wait for this condition of this service depend on it. */
function awaitedTo({ project, name }: Conversion, wanted: Dependency["condition"]): Dependency[] {
  return Object.values(project.services)
    .flatMap((it) => it.depends_on[name] ?? [])
    .map(dependencyOf)
    .filter(({ condition }) => condition === wanted);
}

function settingsOf({ project, service }: Conversion): Readonly<Record<string, unknown>> {
  return { ...project["x-rimrock"], ...service["x-rimrock"] };
}

/** As in Compose, `deploy.restart_policy` replaces `restart`. */
function restartOf(conversion: Conversion): Options {
  const { service, reject } = conversion;
  const policy = service.deploy?.restart_policy;
  const key = policy ? "deploy.restart_policy" : "restart";
  const [name = "", limit = policy?.max_attempts ?? 0] =
    (policy ? policy.condition : service.restart)?.split(":") ?? [];
  const maxRestarts = Number(limit);
  const mustComplete = awaitedTo(conversion, "completed").length > 0;
  if (name === "" && maxRestarts === 0) {
    const { pool, set, everyAgent } = settingsOf(conversion);
    // The services that wait for it have to learn that it failed.
    if (mustComplete) return { restart: "no" };
    return pool || set || everyAgent ? {} : { restart: "on-failure" };
  }
  const restart = name === "" ? "on-failure" : POLICIES[name];
  if (restart === undefined || !Number.isInteger(maxRestarts) || maxRestarts < 0)
    reject(key, 'must be "no", always, unless-stopped, on-failure or on-failure:COUNT');
  else if (maxRestarts > 0 && restart !== "on-failure")
    reject(key, "can limit the number of restarts only with on-failure");
  else if (mustComplete && restart === "always")
    reject(key, 'would never let it complete for the services that wait for that; use "no"');
  if (restart === "no") return { restart };
  // Docker never gives up on a container that keeps crashing.
  return {
    ...(restart === "on-failure" && { restart }),
    ...(maxRestarts > 0 && { maxRestarts }),
    crashLimit: 0,
  };
}

/**
 * As in Docker, each field that the file omits or sets to 0 comes from the image, and a failing
 * check kills nothing. The agent starts checking at once, so a long interval delays no deployment.
 */
function healthCheckOf(
  conversion: Conversion,
): Pick<Lifecycle, "healthChecks" | "rimrock"> | undefined {
  const [own, inherited] = [conversion.service.healthcheck, conversion.image?.healthcheck];
  const [form, value, ...args] = (own?.test?.length ? own.test : inherited?.test) ?? [];
  const isDisabled = own?.disable === true || form === "NONE";
  if (isDisabled || value === undefined) {
    reportMissingCheck(conversion, { isDisabled });
    return undefined;
  }
  const timeOf = (key: "interval" | "timeout" | "start_period" | "start_interval"): number =>
    secondsOf(own?.[key]) || secondsOf(inherited?.[key]);
  const intervalSeconds = timeOf("interval") || 30;
  const retries = own?.retries || inherited?.retries || 3;
  const startIntervalSeconds = timeOf("start_period") > 0 && (timeOf("start_interval") || 5);
  const check = {
    protocol: "COMMAND",
    command: { value },
    ...(form === "CMD" && { args }),
    intervalSeconds,
    timeoutSeconds: timeOf("timeout") || 30,
    gracePeriodSeconds: timeOf("start_period") + retries * intervalSeconds,
    maxConsecutiveFailures: 0,
  } as const;
  const checkRules = {
    retries,
    ...(startIntervalSeconds && { startIntervalSeconds }),
    quiet: true,
  };
  return { healthChecks: [check], rimrock: { checkRules } };
}

function reportMissingCheck(conversion: Conversion, { isDisabled }: { isDisabled: boolean }): void {
  const { service, image, warn, reject } = conversion;
  const { healthChecks, readinessChecks } = settingsOf(conversion);
  if (healthChecks || readinessChecks) return;
  const waiters = awaitedTo(conversion, "healthy");
  // The build will tell.
  if (!isDisabled && conversion.images.get(conversion.name)?.builder) return;
  if (isDisabled || image !== undefined) {
    if (waiters.some(({ required }) => required !== false))
      reject("healthcheck", "is needed for service_healthy; add a 'test', or use service_started");
    else if (!isDisabled && service.healthcheck)
      warn("healthcheck", "has no effect: neither the file nor the image has a 'test'");
  } else if (waiters.length > 0 || service.healthcheck) {
    const effect = "so the service counts as healthy once it has run for 2 s";
    warn("healthcheck", `the image's HEALTHCHECK is unknown, ${effect}; copy it to 'test'`);
  }
}

/** Compose has checked the text. */
function secondsOf(duration = "0s"): number {
  const parsed = parseDurationMs(duration);
  return parsed.ok ? parsed.value / 1_000 : 0;
}
