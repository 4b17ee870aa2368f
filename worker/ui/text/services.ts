/** Words about services, and what differs between two definitions. */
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

export interface Difference {
  readonly field: string;
  /** As JSON. Undefined if the field is absent. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** Descends into objects, and into lists of equal length. */
export function differencesOf(before: unknown, after: unknown, field = ""): Difference[] {
  const [old, fresh] = [JSON.stringify(before), JSON.stringify(after)];
  if (old === fresh) return [];
  if (!isNested(before) || !isNested(after) || lengthOf(before) !== lengthOf(after))
    return [{ field, before: old, after: fresh }];
  const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return [...new Set([...from.keys(), ...to.keys()])].flatMap((key) =>
    differencesOf(from.get(key), to.get(key), field ? `${field}.${key}` : key),
  );
}

const isNested = (value: unknown): value is object => typeof value === "object" && value !== null;
const lengthOf = (value: object) => (Array.isArray(value) ? value.length : undefined);
