/** Words about services. */
import type {
  CheckStatus,
  Deployment,
  Failure,
  InstanceState,
  ListedService,
  Service,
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

/** The API's word for a service or an instance without an agent is `waiting`. */
export function shownState(state: string): string {
  return state === "waiting" ? "pending" : state;
}

interface Part {
  readonly mark: Mark;
  readonly count: number;
  readonly label: string;
}

export function instanceParts({ state, counts }: Pick<ListedService, "state" | "counts">): Part[] {
  const { wanted, ready, unhealthy, waiting } = counts;
  const isCrashing = state === "stopped" || state === "failing";
  return [
    { mark: "running", count: ready, label: "ready" },
    { mark: "failed", count: unhealthy, label: "unhealthy" },
    {
      mark: "waiting",
      count: Math.max(0, wanted - ready - unhealthy - waiting),
      label: "not ready",
    },
    isCrashing
      ? { mark: "failed", count: waiting, label: "crashed" }
      : { mark: "waiting", count: waiting, label: "pending" },
  ];
}

export function checkResult({ passing, failing, unknown }: CheckStatus): {
  mark: Mark;
  word: string;
} {
  const all = passing + failing + unknown;
  if (all === 0) return { mark: "idle", word: "No results" };
  if (failing > 0) return { mark: "failed", word: `${failing} of ${all} failing` };
  return { mark: unknown > 0 ? "waiting" : "running", word: `${passing} of ${all} passing` };
}

const DEPLOYMENT_TEXTS: Readonly<Record<Deployment["state"], string>> = {
  running: "Started",
  paused: "Started",
  succeeded: "Succeeded",
  failed: "Failed",
  cancelled: "Canceled",
  superseded: "Superseded",
};

export function deploymentText({ state, rolls_back }: Deployment): string {
  return rolls_back && state === "succeeded" ? "Rolled back" : DEPLOYMENT_TEXTS[state];
}

const RECENT_FAILURE_MS = 600_000;
const RECENT_SETBACK_MS = 3_600_000;

/** The last failure, if it may explain why the service is not healthy now. */
export function currentFailure(
  { state, version, last_failure: failure }: Pick<Service, "state" | "version" | "last_failure">,
  nowMs: number,
): Failure | undefined {
  if (state === "stopped" || state === "failing") return failure;
  if (!failure || (state !== "degraded" && state !== "deploying")) return undefined;
  const isRecent = failure.at >= version && nowMs - Date.parse(failure.at) < RECENT_FAILURE_MS;
  return isRecent ? failure : undefined;
}

/** The last deployment, if it recently failed or rolled another back, and `why` does not say so. */
export function recentSetback(
  { why, last_deployment: last }: Pick<Service, "why" | "last_deployment">,
  nowMs: number,
): Deployment | undefined {
  if (!last?.rolls_back && (last?.state !== "failed" || why)) return undefined;
  return last.ended && nowMs - Date.parse(last.ended) > RECENT_SETBACK_MS ? undefined : last;
}

interface RolloutRow {
  readonly version: string;
  readonly name: string;
  readonly text: string;
  readonly parts: readonly Part[];
}

/** The new version first, even before it has an instance. All bars have one scale. */
export function rolloutRows(
  service: Pick<Service, "version" | "version_number" | "counts" | "launched_versions">,
): readonly RolloutRow[] {
  const { version, version_number: number, counts, launched_versions: launched = [] } = service;
  const unlaunched = { version, number, outdated: false, instances: 0, ready: 0 };
  const rows = launched.some(({ outdated }) => !outdated) ? launched : [unlaunched, ...launched];
  const scale = Math.max(counts.wanted, ...rows.map(({ instances }) => instances));
  return rows.map(({ version, number, outdated, instances, ready }) => ({
    version,
    name: `${number ? `v${number}` : version} (${outdated ? "old" : "new"})`,
    text: outdated ? `${instances} left` : `${ready} of ${counts.wanted} ready`,
    parts: [
      { mark: outdated ? "done" : "running", count: ready, label: "ready" },
      { mark: "waiting", count: instances - ready, label: "not ready" },
      { mark: "idle", count: scale - instances, label: outdated ? "stopped" : "not started" },
    ],
  }));
}

/** A service's own hostname follows its `.localhost` name, and is the one that its users know. */
export function mainUrl(urls: readonly string[] = []): string | undefined {
  return urls.find((url) => !/\*|\.localhost(?:[:/]|$)/.test(url)) ?? urls[0];
}
