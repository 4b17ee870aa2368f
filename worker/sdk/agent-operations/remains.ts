/** What an agent still has, what retiring does about it, and what forbids that. */

import { INGRESS_SERVICE } from "../../protocol/agents/router.ts";
import { printable } from "../../protocol/files/file-name.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { DrainedService } from "../../protocol/services/answers.ts";
import { withDeadline } from "../../protocol/services/drain-deadline.ts";
import { writtenHostPathsOf } from "../../protocol/services/run-spec.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import type { HandOver } from "../ingress/hand-over.ts";
import { reasonOf } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { allPages } from "../pages.ts";
import { type AgentData, dataOn, lossesOf, unlessMissing } from "./data.ts";
import type { FoundAgent } from "./find.ts";

export interface Remains {
  readonly movable: readonly Volume[];
  readonly unmovable: AgentData;
  readonly services: readonly DrainedService[];
  /** The host paths that services write to. On the next machine, they would be empty. */
  readonly paths: readonly string[];
}

export async function remainsOn(
  operator: Operator,
  { id, drain }: FoundAgent,
  deadlineMs: number | undefined,
): Promise<Remains> {
  const { services } = operator;
  const { volumes, ...rest } = await dataOn(operator, id);
  const [movable, others]: [Volume[], Volume[]] = [[], []];
  // Caddy's certificates are copied by Caddy's own means.
  for (const volume of volumes.filter(({ service }) => service !== INGRESS_SERVICE)) {
    const { shared_by, service } = volume;
    const canMove =
      isAttached(volume) &&
      (shared_by || !(await services.get(service)).definition.rimrock.everyAgent);
    (canMove ? movable : others).push(volume);
  }
  const plan = await services.drainPlan([id]);
  const paths: string[] = [];
  for (const { id: service } of plan.services) {
    const found = await services.get(service).catch(unlessMissing);
    for (const path of found ? writtenHostPathsOf(found.definition) : [])
      paths.push(printable(`${path} (${service})`));
  }
  const { started = "", moving_until } = drain ?? {};
  const currentMs = moving_until ? Date.parse(moving_until) - Date.parse(started) : undefined;
  const drained = withDeadline(plan.services, deadlineMs ?? currentMs);
  return { movable, unmovable: { ...rest, volumes: others }, services: drained, paths };
}

/** A message, if no other agent can take one of the volumes. Each is checked on its own. */
export async function lackOfDestination(
  { volumes }: Operator,
  { movable }: Remains,
): Promise<string | undefined> {
  for (const { name, shared_by, service, member, agent_id: avoid } of movable) {
    try {
      await volumes.create(shared_by?.[0] ?? service, { agent: "auto", avoid, member, plan: true });
    } catch (error) {
      // An older control plane rejects `plan`, and a viewer may not ask. The move itself checks.
      if (!SchedulerError.is(error)) throw error;
      if (error.status === 409)
        return `volume ${name} cannot move. ${reasonOf(error).replace("--agent", "--to")}`;
    }
  }
  return undefined;
}

export function isAttached({ state }: Volume): boolean {
  return state === "in-use" || state === "idle";
}

interface StepOptions {
  readonly ingress: HandOver | undefined;
  readonly target: string | undefined;
  readonly taskSteps: readonly string[];
}

export async function stepsOf(
  operator: Operator,
  { movable, unmovable, services }: Remains,
  { ingress, target, taskSteps }: StepOptions,
): Promise<readonly string[]> {
  const search = { state: ["live", "away"], fields: ["hostname", "ip"] } as const;
  const known = ingress
    ? await allPages<"agents", Pick<ListedAgent, "hostname" | "ip">>("agents", (page) =>
        operator.records.search("agents", { ...search, ...page }),
      )
    : [];
  const withAddress = (name: string): string =>
    `${name} (${known.find(({ hostname }) => hostname === name)?.ip ?? "address unknown"})`;
  const usersOf = (it: Volume): readonly string[] => it.shared_by ?? [it.service];
  const moved = new Set([INGRESS_SERVICE, ...movable.flatMap(usersOf)]);
  // The drain would stop those that volumes pin, but they have left with the volumes by then.
  const drained = services.filter(
    ({ id, action }) => action !== "stop" || !(moved.has(id) || movable.some(isBeside(id))),
  );
  return [
    ...(ingress?.isNew ? [`Start Caddy on ${ingress.to.at(-1)}, with the certificates.`] : []),
    ...movable.map(
      (it) =>
        `Move the volume ${it.name} to ${target ?? "an agent with room"}. This pauses ${usersOf(it).join(", ")}.`,
    ),
    ...(ingress
      ? [
          `Stop Caddy. By then, DNS records must point to ${ingress.to.map(withAddress).join(", ")}, and not to ${withAddress(ingress.from)}.`,
        ]
      : []),
    ...drained.map(({ id, message }) => `Drain ${id}. ${message}`),
    ...taskSteps,
    ...lossesOf(unmovable).map((loss) => `Give up ${loss}`),
    "Remove the agent permanently.",
  ].map((it) => printable(it));
}

/** Matches the shared volumes of the service's project. */
function isBeside(serviceId: string): (volume: Volume) => boolean {
  return ({ shared_by, service }) => shared_by !== undefined && serviceId.startsWith(`${service}/`);
}

export type AtStake = Partial<AgentData & Pick<Remains, "paths">> & {
  readonly risk?: string | undefined;
};

/** Names everything at once, because one consent waives it all. `consent` says how to give it. */
export function dataObstacles(atStake: AtStake, consent: string): readonly string[] {
  const { volumes = [], foreign = [], repositories = [], paths = [], risk } = atStake;
  const names = [...volumes.map(({ name }) => name), ...foreign];
  return [
    names.length > 0 &&
      `these volumes cannot be moved, and may be the only copy of their data: ${names.join(", ")}; save what you need, and then ${consent}`,
    repositories.length > 0 &&
      `these backup repositories cannot be moved: ${repositories.join(", ")}; ` +
        `copy them to the other machines, unless those mount the same storage, and then ${consent}`,
    paths.length > 0 &&
      `services write to these host paths, which cannot be moved: ${paths.join(", ")}; copy what you need to the other machines, and then ${consent}`,
    risk && `${risk}, or ${consent}`,
  ].flatMap((it) => it || []);
}

/** Retiring would give up data, and `discardData` is not set. */
export class DataLossError extends SchedulerError {
  readonly #atStake: AtStake;

  constructor(atStake: AtStake) {
    super("REFUSED", dataObstacles(atStake, "pass 'discardData'").join(". Also, "));
    this.#atStake = atStake;
  }

  /** The message for a caller that has its own way to give consent, such as a flag. */
  explain(consent: string): string {
    return dataObstacles(this.#atStake, consent).join(". Also, ");
  }
}
