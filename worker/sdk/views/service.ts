/** How people see a service, its instances and its deployments. */

import type {
  Deployment,
  Failure,
  InstanceCounts,
  InstanceState,
  ListedService,
  Service,
  ServiceState,
} from "../../protocol/services/answers.ts";
import { poolText } from "../../protocol/services/pool-text.ts";
import type { ProblemCode } from "../../protocol/services/problems.ts";
import { firstLine } from "../../std/first-line.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import { type Mark, type StateView, stateWord } from "./states.ts";
import { applicable, type Next, type TableView } from "./view.ts";

interface ServiceStateView extends StateView {
  /** Follows the service's ID. READY stands for "1 of 3 instances ready". */
  readonly phrase: string;
  /** Set if the service needs attention. The highest is listed first. */
  readonly urgency?: number;
}

export const serviceStateViews: Readonly<Record<ServiceState, ServiceStateView>> = {
  stopped: {
    mark: "failed",
    meaning: "crashed repeatedly and is no longer restarted",
    phrase: "is in a crash loop",
    urgency: 5,
  },
  paused: {
    mark: "waiting",
    meaning: "canaries are ready and need to be promoted",
    phrase: "is waiting for its canaries to be promoted",
    urgency: 1,
  },
  failing: {
    mark: "failed",
    meaning: "an instance crashed and waits to restart, or the service keeps crashing",
    phrase: "is failing",
    urgency: 4,
  },
  deploying: {
    mark: "waiting",
    meaning: "a deployment is in progress",
    phrase: "is being deployed",
  },
  waiting: {
    mark: "waiting",
    meaning: "an instance is waiting because no agent can run it",
    phrase: "has waiting instances",
    urgency: 2,
  },
  failed: {
    mark: "failed",
    meaning: "a step did not complete, or the service exited with an error",
    phrase: "has failed",
    urgency: 4,
  },
  completed: {
    mark: "done",
    meaning: "a step or a service has exited with code 0",
    phrase: "has completed",
  },
  degraded: {
    mark: "unhealthy",
    meaning: "fewer instances are ready than desired, or some keep crashing",
    phrase: "has only READY",
    urgency: 3,
  },
  suspended: { mark: "killed", meaning: "scaled to 0 instances", phrase: "is suspended" },
  running: { mark: "running", meaning: "all instances are ready", phrase: "has READY" },
};

/** The states that need attention, the most urgent first. */
export const troubledStates: readonly string[] = Object.entries(serviceStateViews)
  .flatMap(([state, { urgency }]) => (urgency ? { state, urgency } : []))
  .sort((a, b) => b.urgency - a.urgency)
  .map(({ state }) => state);

/** The service whose state is also that of its project. */
export function leadingService(services: readonly ListedService[]): ListedService | undefined {
  const order = [...troubledStates, "deploying", "running", "completed", "suspended"];
  return order.flatMap((state) => services.filter((it) => it.state === state))[0];
}

export function hasCrashed(state: ServiceState): boolean {
  return state === "stopped" || state === "failing";
}

/** Whether the service still has instances that serve. */
export function isPartial(code: ProblemCode): boolean {
  return code === "stuck" || code === "degraded" || code === "requests_partial";
}

export function serviceVerdict(service: ListedService): string {
  return `${service.id} ${servicePhrase(service)}`;
}

export function servicePhrase({ state, counts }: ListedService): string {
  const ready = `${formatNumber(counts.ready)} of ${formatCount(counts.wanted, "instance")} ready`;
  if (state === "degraded" && counts.ready >= counts.wanted) return "has instances that crash";
  return serviceStateViews[state].phrase.replace("READY", ready);
}

export const instanceMarks: Readonly<Record<InstanceState, Mark>> = {
  waiting: "waiting",
  starting: "waiting",
  running: "running",
  unhealthy: "unhealthy",
  draining: "waiting",
  stopping: "waiting",
  unreachable: "away",
  exited: "idle",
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

export const serviceTable = {
  columns: {
    ID: ({ id }) => id,
    STATE: ({ state }) => stateWord(state),
    READY: ({ counts }) => `${counts.ready}/${counts.wanted}`,
    CPUS: ({ resources }) => String(resources.cpus),
    MEM: ({ resources }) => String(resources.mem),
    CHANGED: ({ version }) => version,
    REASON: ({ why, counts, pool, warnings = [] }) =>
      [
        firstLine(why),
        pool && poolText(pool),
        surplusText(counts),
        ...warningsBeside(firstLine(why), warnings),
      ]
        .filter(Boolean)
        .join(" "),
  },
  wide: {
    KIND: ({ kind }) => kind,
    TEAM: (service) => service.role,
    DEPLOYMENT: ({ deployment = "-" }) => deployment,
    URLS: ({ urls }) => urls?.join(",") ?? "-",
  },
} satisfies TableView<ListedService>;

/** Leaves out a warning whose cause, such as a missing secret, the reason already states. */
export function warningsBeside(reason = "", warnings: readonly string[] = []): readonly string[] {
  return warnings.filter((it) => !reason.includes(it.split(". ").at(-1)?.split(";")[0] ?? it));
}

/** Explains a ready count such as 4/3. Undefined if no more are ready than desired. */
export function surplusText({ ready, wanted, outdated }: InstanceCounts): string | undefined {
  if (ready <= wanted) return undefined;
  return outdated > 0
    ? `The ready count includes old and new instances (${outdated} old).`
    : "The ready count includes extra instances that will be stopped.";
}

export function failureLine({ at, hostname, message, state }: Failure): string {
  return `${at} on ${hostname}: ${message || state}`;
}

export function serviceSteps({
  id,
  state,
  deployment,
  last_failure,
  instances,
}: Service): readonly Next[] {
  return applicable([
    [state === "paused", `service promote ${id}`, "promote the canary deployment"],
    [deployment, `service cancel ${id}`, "cancel and roll back the deployment"],
    [state === "stopped", `service restart ${id}`, "restart after the crash loop"],
    [
      state === "suspended" || instances.some((it) => it.state === "exited"),
      `service start ${id}`,
      "start the service again",
    ],
    [last_failure, `service logs ${id} --failed`, "show the logs of the last failed task"],
    [instances.length > 0, `service logs ${id} -f`, "follow the logs"],
    [instances.length > 0, `service instances ${id} -w`, "watch all instances"],
  ]);
}
