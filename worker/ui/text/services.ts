/** Words about services. */
import type {
  Deployment,
  InstanceState,
  ServicePage,
  ServiceState,
} from "../../protocol/services/answers.ts";
import { troubledStates } from "../../sdk/attention/services.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import type { Mark } from "./states.ts";

export function listVerdict({ states }: Pick<ServicePage, "states">): string {
  const all = Object.values(states).reduce((sum, count = 0) => sum + count, 0);
  const troubled = troubledStates.reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const services = formatCount(all, "service");
  if (troubled === 0) return services;
  return `${formatNumber(troubled)} of ${services} ${troubled === 1 ? "needs" : "need"} attention`;
}

export const serviceMarks: Readonly<Record<ServiceState, Mark>> = {
  stopped: "failed",
  paused: "waiting",
  failing: "failed",
  deploying: "waiting",
  waiting: "waiting",
  degraded: "unhealthy",
  suspended: "killed",
  running: "running",
};

export const instanceMarks: Readonly<Record<InstanceState, Mark>> = {
  waiting: "waiting",
  starting: "waiting",
  running: "running",
  unhealthy: "unhealthy",
  draining: "waiting",
  stopping: "waiting",
  unreachable: "away",
  stopped: "killed",
};

export const deploymentMarks: Readonly<Record<Deployment["state"], Mark>> = {
  running: "waiting",
  paused: "waiting",
  succeeded: "done",
  failed: "failed",
  cancelled: "killed",
  superseded: "killed",
};
