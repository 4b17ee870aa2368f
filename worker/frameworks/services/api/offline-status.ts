/** Says whether a service would come back without the control plane, and what prevents that. */

import type { OfflineStatus } from "../../../protocol/services/answers.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { secretNamesOf } from "../../task/secrets.ts";
import { mustNotRunTwice, offlineModeOf } from "../core/facts/offline-mode.ts";
import type { InstanceRow, Task } from "../core/rows.ts";
import { hasCustomExecutor } from "../model/pool.ts";

const HOSTS_NAMED = 3;
const AWAY = "Without the control plane,";
const TWICE = "a replaced instance can then run twice";

export function offlineStatus(spec: RunSpec, instances: readonly InstanceRow[]): OfflineStatus {
  const mode = offlineModeOf(spec);
  const no = (summary: string): OfflineStatus => ({ mode, survives_reboot: false, summary });
  if (spec.rimrock.step) return no("A step runs once, so its agent never restarts it.");
  if (spec.rimrock.restart === "no") return no("With 'restart: no', its agent never restarts it.");
  if (hasCustomExecutor(spec))
    return no(`${AWAY} it does not restart, because it has a custom executor.`);
  const hostsWhere = (holds: (task: Task) => unknown): string =>
    hostsText(
      instances.filter(({ launch }) => launch?.tasks.some((it) => it.startedMs && holds(it))),
    );
  const needsFailureMode = spec.rimrock.restart === "on-failure" && mode !== "never";
  const unconfirmed = hostsWhere(
    ({ restart, policyRequest, offline }) =>
      !restart ||
      policyRequest ||
      offline !== mode ||
      (needsFailureMode && !restart.has_failure_mode),
  );
  const forgetful = hostsWhere(() => true)
    ? hostsWhere((it) => it.restart?.forgets_secrets)
    : secretNamesOf(spec).length > 0 && "its machines";
  const risk = mustNotRunTwice(spec) || spec.rimrock.backup ? ` (${TWICE})` : "";
  const steps = [
    mode !== "always" && `set rimrock.offline to always${risk}`,
    forgetful && `run the agent with --keep-secrets on ${forgetful}`,
  ].filter(Boolean);
  const advice = steps.length > 0 ? ` To start it after a reboot, ${steps.join(", and ")}.` : "";
  if (unconfirmed)
    return no(
      `The mode '${mode}' is not confirmed on ${unconfirmed}. If an agent there runs an older release, ` +
        `upgrade it (see: rimrock agent upgrade).${advice}`,
    );
  if (mode === "never") return no(`${AWAY} it does not restart.${advice}`);
  if (advice) return no(`${AWAY} it restarts after a crash, but not after a reboot.${advice}`);
  return {
    mode,
    survives_reboot: true,
    summary: `${AWAY} it restarts after a crash or a reboot${risk}.`,
  };
}

function hostsText(instances: readonly InstanceRow[]): string {
  const hosts = [...new Set(instances.map(({ site }) => site?.hostname))].sort();
  const more = hosts.length > HOSTS_NAMED ? ` and ${hosts.length - HOSTS_NAMED} more` : "";
  return hosts.slice(0, HOSTS_NAMED).join(", ") + more;
}
