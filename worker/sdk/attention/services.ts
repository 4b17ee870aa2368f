/** The services that need an operator's attention. */

import type { ListPage } from "../../protocol/records/lists.ts";
import type { ListedService, ServicePage, ServiceState } from "../../protocol/services/answers.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { hasBuiltIn } from "./built-in.ts";
import type { Concern } from "./concerns.ts";

export const troubledStates: readonly ServiceState[] = [
  "stopped",
  "failing",
  "degraded",
  "waiting",
  "paused",
];

export function serviceVerdict({ id, state, counts }: ListedService): string {
  const ready = `${formatNumber(counts.ready)} of ${formatCount(counts.wanted, "instance")} ready`;
  const verdicts: Record<ServiceState, string> = {
    stopped: "is in a crash loop",
    paused: "waits for its canaries to be promoted",
    failing: "is failing",
    deploying: "is being deployed",
    waiting: "waits for a place",
    degraded: `has only ${ready}`,
    suspended: "is suspended",
    running: `has ${ready}`,
  };
  return `${id} ${verdicts[state]}`;
}

/** Without a deadline, a deployment that cannot succeed goes on for ever. */
const SLOW_DEPLOYMENT_MS = 300_000;
const NAMED = 10;

export async function surveyServices(
  get: Get,
  { frameworks, nowMs }: { readonly frameworks: ListPage<"frameworks">; readonly nowMs: number },
): Promise<Concern[]> {
  if (!(await hasBuiltIn(get, SERVICES_FRAMEWORK, frameworks))) return [];
  const [troubled, deploying] = await Promise.all([
    get("GET /services", { state: troubledStates, limit: NAMED }),
    get("GET /services", { state: ["deploying"], limit: NAMED }),
  ]);
  const slow = deploying.services.filter(
    ({ version }) => nowMs - Date.parse(version) > SLOW_DEPLOYMENT_MS,
  );
  return [
    ...troubleConcerns(troubled),
    ...slow.map((service) => ({
      ...concernOf(service),
      what: `${service.id} is still being deployed`,
      since: service.version,
    })),
  ];
}

function concernOf(service: ListedService): Concern {
  return {
    severity: service.state === "stopped" || service.state === "failing" ? "failed" : "waiting",
    what: serviceVerdict(service),
    why: service.why ?? "",
    next: "See the service",
    command: ["service", "show", service.id],
    about: { kind: "service", id: service.id },
  };
}

/** Takes the first page of the troubled services. */
function troubleConcerns({ services, count }: ServicePage): Concern[] {
  const rank = ({ state }: ListedService): number => troubledStates.indexOf(state);
  const named = services.toSorted((a, b) => rank(a) - rank(b)).map(concernOf);
  if (count <= services.length) return named;
  const rest: Concern = {
    severity: "waiting",
    what: `${formatCount(count - services.length, "more service needs", "more services need")} attention`,
    why: `Only the first ${services.length} are named here`,
    next: "List them",
    command: ["service", "list", "--state", troubledStates.join()],
    about: { kind: "services" },
  };
  return [...named, rest];
}
