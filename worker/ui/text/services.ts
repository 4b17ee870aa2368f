/** Words about services. */

import type { Counts } from "../../protocol/records/lists.ts";
import type {
  CheckStatus,
  Deployment,
  ListedService,
  Service,
} from "../../protocol/services/answers.ts";
import type { Concern } from "../../sdk/attention/concerns.ts";
import { hasCrashed, troubledStates } from "../../sdk/views/service.ts";
import type { Mark, ProgressPart } from "../../sdk/views/states.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";

export function listVerdict({ states }: { readonly states: Counts }): string {
  const all = Object.values(states).reduce((sum: number, count = 0) => sum + count, 0);
  const troubled = troubledStates.reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const services = formatCount(all, "service");
  if (troubled === 0) return services;
  return `${formatNumber(troubled)} of ${services} ${troubled === 1 ? "needs" : "need"} attention`;
}

/** For the overview. A service that fails its users is not green, even with all instances ready. */
export function serviceRow({ id, state, counts }: ListedService, concerns: readonly Concern[]) {
  const isOut = concerns.some(
    ({ outage, about }) => outage && about.kind === "service" && about.id === id,
  );
  const ready = `${formatNumber(counts.ready)} of ${formatNumber(counts.wanted)} ready`;
  return {
    state: isOut && state === "running" ? "failing" : state,
    fact: state === "completed" ? state : ready,
  };
}

export function instanceParts({
  state,
  counts,
}: Pick<ListedService, "state" | "counts">): ProgressPart[] {
  const { wanted, ready, unhealthy, waiting } = counts;
  const isCrashing = hasCrashed(state);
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
      : { mark: "waiting", count: waiting, label: "waiting" },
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

const RECENT_SETBACK_MS = 3_600_000;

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
  readonly parts: readonly ProgressPart[];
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
