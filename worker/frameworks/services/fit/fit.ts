/** Places definitions on paper, to find what can never run and what would have to wait. */

import type { Amounts } from "../../../protocol/records/records.ts";
import type { Misfit } from "../../../protocol/services/answers.ts";
import {
  instancesOf,
  isResident,
  persistentVolumesOf,
  portsOf,
  type RunSpec,
  sizesOf,
} from "../../../protocol/services/run-spec.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { mayUse } from "../../../resources/roles.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { capacityFor } from "../../../sdk/placement/capacity.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Visit } from "../../built-in.ts";
import {
  emptied,
  type Machine,
  minus,
  quotaProblem,
  type Survey,
  surveyMachines,
  withRoom,
} from "../../machines.ts";
import { rollingBounds } from "../core/rolling.ts";
import { definitionOf, instancesOfService } from "../core/selectors.ts";
import type { ServicesKinds, State } from "../core/state.ts";
import { needsOf } from "../model/needs.ts";
import { QuotaRoom } from "./quota-room.ts";

/** Most definitions fit on the emptiest few agents, so the others are rarely read. */
const AGENTS_READ = [100, 10_000];
/** Agents looked at plus instances placed, in one request. */
const STEPS_MAX = 25_000;
const STUCK =
  "No new instance fits beside the old ones; a lower minimumHealthCapacity lets an old one stop first.";

export interface Wish {
  readonly spec: RunSpec;
  /** Its running instances are to be replaced. */
  readonly restarts: boolean;
}

export interface Fit {
  /** By service id. */
  readonly misfits: ReadonlyMap<string, Misfit>;
  /** A sentence, if not everything could be checked. */
  readonly unchecked?: string | undefined;
}

export async function checkFit(visit: Visit<ServicesKinds>, all: readonly Wish[]): Promise<Fit> {
  const wishes = all.filter(({ spec }) => instancesOf(spec) > 0);
  if (wishes.length === 0) return { misfits: new Map() };
  const wantsDetails = wishes.some(
    ({ spec }) =>
      hasFixedPort(spec) || persistentVolumesOf(spec).some(({ type }) => type !== "root"),
  );
  let reason = "there are too many agents";
  try {
    for (const limit of AGENTS_READ) {
      const survey = await surveyMachines(visit.operator, { limit, wantsDetails });
      const fit = new Trial(visit.state(), survey).run(wishes);
      if (survey.isComplete || fit.misfits.size === 0) return fit;
    }
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    reason = error.message;
  }
  return { misfits: new Map(), unchecked: `Whether it fits was not checked: ${reason}` };
}

/** The services of one change compete for the free room, in the order given. */
class Trial {
  readonly #state: State;
  readonly #survey: Survey;
  readonly #empty: readonly mesos.AgentInfo[];
  /** By the id of each active agent. */
  readonly #room = new Map<string, { machine: Machine; free: Amounts }>();
  readonly #quota: QuotaRoom;

  constructor(state: State, survey: Survey) {
    this.#state = state;
    this.#survey = survey;
    this.#quota = new QuotaRoom(survey.roles);
    this.#empty = survey.machines.map(emptied);
    for (const machine of survey.machines.filter((it) => it.state === "ACTIVE"))
      this.#room.set(machine.id, { machine, free: minus(machine.total, machine.allocated) });
  }

  run(wishes: readonly Wish[]): Fit {
    const misfits = new Map<string, Misfit>();
    let steps = 0;
    for (const wish of wishes) {
      const { spec } = wish;
      if (steps > STEPS_MAX)
        return {
          misfits,
          unchecked: `The change is too large to check whether ${spec.id} and those after it fit.`,
        };
      steps += this.#empty.length + instancesOf(spec);
      const never =
        quotaProblem(spec.role, amountsOf(spec, instancesOf(spec)), this.#survey) ??
        this.#capacityProblem(spec);
      // Both run, as each keeps count for the services that follow.
      const [room, quota] = never ? [] : [this.#roomProblem(wish), this.#quotaProblem(wish)];
      const why = never ?? room ?? quota;
      if (why !== undefined) misfits.set(spec.id, { impossible: never !== undefined, why });
    }
    return { misfits };
  }

  #capacityProblem(spec: RunSpec): string | undefined {
    const { sentence } = this.#place(this.#empty, this.#needs(spec), instancesOf(spec));
    if (!sentence?.includes("less than")) return sentence;
    const roles = this.#survey.machines.flatMap(({ reserved }) => Object.keys(reserved));
    const other = roles.find((role) => !mayUse(spec.role, role));
    return other ? `${sentence} What is reserved for '${other}' does not count.` : sentence;
  }

  #needs(spec: RunSpec): Needs {
    const needs = needsOf(spec);
    if (!isResident(spec)) return needs;
    const volumes = needs.volumes?.filter(({ type }) => type === "root" || this.#survey.hasDetails);
    // What its own instances have reserved looks like any reservation of the role.
    return { ...needs, volumes, acceptedRoles: undefined };
  }

  #place(agents: readonly mesos.AgentInfo[], needs: Needs, instances: number) {
    return capacityFor(agents, { needs, instances, homeRegion: this.#state.session.homeRegion });
  }

  #roomProblem({ spec, restarts }: Wish): string | undefined {
    if (this.#room.size === 0) return "No agent takes tasks now.";
    const launched = instancesOfService(this.#state, spec.id).filter(({ launch }) => launch);
    const volumes = launched.length > 0 ? [] : this.#needs(spec).volumes;
    const needs = { ...needsOf(spec), volumes, acceptedRoles: undefined };
    const taken = new Set(hasFixedPort(spec) ? launched.map(({ site }) => site?.agentId) : []);
    const isStuck =
      restarts &&
      startsBeforeStopping(spec, launched.length) &&
      this.#place(
        this.#free().filter(({ id }) => !taken.has(id?.value)),
        needs,
        1,
      ).sites.length === 0;
    for (const instance of launched)
      this.#take(instance.site?.agentId ?? "", definitionOf(this.#state, instance).spec, -1);
    const { sites, sentence } = this.#place(this.#free(), needs, instancesOf(spec));
    for (const { agentId } of sites) this.#take(agentId, spec, 1);
    if (sentence !== undefined) return `Too little is free now. ${sentence}`;
    return isStuck ? STUCK : undefined;
  }

  #quotaProblem({ spec, restarts }: Wish): string | undefined {
    const holding = instancesOfService(this.#state, spec.id).filter(
      ({ launch, reservation }) => launch ?? reservation,
    );
    const isBeside = restarts && startsBeforeStopping(spec, holding.length);
    const stuck = isBeside ? this.#quota.shortage(spec.role, amountsOf(spec, 1)) : undefined;
    for (const instance of holding) {
      const old = definitionOf(this.#state, instance).spec;
      this.#quota.take(old.role, amountsOf(old, -1));
    }
    const wanted = amountsOf(spec, instancesOf(spec));
    const shortage = this.#quota.shortage(spec.role, wanted);
    this.#quota.take(spec.role, wanted);
    return shortage ?? (stuck && `${STUCK} ${stuck}`);
  }

  #free(): readonly mesos.AgentInfo[] {
    return Array.from(this.#room.values(), ({ machine, free }) => withRoom(machine, free));
  }

  #take(agentId: string, spec: RunSpec, instances: number): void {
    const room = this.#room.get(agentId);
    if (room !== undefined) room.free = minus(room.free, amountsOf(spec, instances));
  }
}

function amountsOf(spec: RunSpec, instances: number): Amounts {
  const sizes = Object.entries(sizesOf(spec));
  return Object.fromEntries(
    sizes.map(([name, it]) => [name, Math.round(it * instances * 1_000) / 1_000]),
  );
}

function hasFixedPort(spec: RunSpec): boolean {
  return portsOf(spec).some(({ hostPort }) => hostPort);
}

function startsBeforeStopping(spec: RunSpec, running: number): boolean {
  const count = instancesOf(spec);
  const { minHealthy, maxCapacity } = rollingBounds(spec, { count });
  return running > 0 && maxCapacity > count && minHealthy >= running;
}
