/** Fleets: sets of equal machines that start when work waits, and stop when they are idle. */

import type { ListedAgent } from "../records/lists.ts";
import type { ProblemName } from "../records/problems.ts";
import type { Amounts, Time } from "../records/records.ts";

/** What the master knows of a fleet. Its commands stay with the runner. */
export interface FleetSpec {
  /** Lowercase letters, digits and hyphens. */
  readonly name: string;
  /** Of each machine, such as "cpus:8;mem:31000". */
  readonly resources: string;
  /** Of each machine, such as "kind:spot". */
  readonly attributes?: string | undefined;
  /** For machines that are created and deleted: the most that may exist at once. */
  readonly max?: number | undefined;
  /** Instead of `max`: the hostnames of machines that are switched on and off. */
  readonly machines?: readonly string[] | undefined;
  /** How many machines stay on. Default: 0. */
  readonly min?: number | undefined;
  /** How many empty machines stay on. Default: 0. */
  readonly ready?: number | undefined;
  /** How long a machine is idle before it stops. Default: 300. */
  readonly idleSeconds?: number | undefined;
  /** How long a machine may take to join. Default: 600. */
  readonly startSeconds?: number | undefined;
  /** Allows the fleet without a bucket. The output of tasks then ends with their machine. */
  readonly discardOutput?: boolean | undefined;
  /** The only roles that may start and use its machines. `a/%` matches the subroles of `a`. */
  readonly roles?: readonly string[] | undefined;
}

/** A fleet, and what its runner has seen. */
export interface FleetReport extends FleetSpec {
  /** The machines that are on, or that exist. Absent if the command `list` has failed. */
  readonly listed?: readonly string[] | undefined;
  /** Those of `listed` that `list` has not printed. */
  readonly assumed?: readonly string[] | undefined;
  /** The machines whose command `start` has failed since the last successful call. */
  readonly failed?: readonly string[] | undefined;
}

export interface FleetSync {
  /** Earlier fleets are used first. */
  readonly fleets: readonly FleetReport[];
}

export interface FleetOrder {
  readonly fleet: string;
  readonly name: string;
}

export interface StartOrder extends FleetOrder {
  /** For a machine that is created: a join token for this name alone, if tokens are in use. */
  readonly token?: string | undefined;
  /** For such a machine: the attributes that its agent must have, including `fleet`. */
  readonly attributes?: string | undefined;
}

export interface FleetOrders {
  /** Each is given once. */
  readonly start: readonly StartOrder[];
  /** Each is repeated until the machine is no longer listed. */
  readonly stop: readonly FleetOrder[];
}

export type FleetMachineState = "OFF" | "STARTING" | "ON" | "DRAINING" | "STOPPING";

export interface ListedFleetMachine {
  readonly name: string;
  readonly state: FleetMachineState;
  readonly since: Time;
  /** Absent until its agent has joined. */
  readonly agent_id?: string | undefined;
  /** Why it is in this state, such as "runs 3 tasks" or "idle for 2 min". */
  readonly why: string;
  /** It is off, and stays off because of a person's drain or its maintenance. */
  readonly out_of_service?: true | undefined;
  /** What `everyAgent` services need of its agent. */
  readonly every_agent?: Amounts | undefined;
  /** From each start order to the end of the stop. */
  readonly hours: number;
}

export type FleetProblemName = Extract<ProblemName, `fleet.${string}`>;

export interface FleetProblem {
  readonly kind: FleetProblemName;
  /** The details, which follow the sentence of the kind. */
  readonly message: string;
}

/** The planner assumes them of each new machine. `networks` is absent until one has joined. */
type MachineTraits = "reserved" | "region" | "zone" | "lacks" | "networks" | "allowed_capabilities";

export interface ListedFleet extends Partial<Pick<ListedAgent, MachineTraits>> {
  readonly spec: FleetSpec;
  /** Only an ACTIVE fleet starts machines. BACKING_OFF follows failed starts. */
  readonly state: "ACTIVE" | "BACKING_OFF" | "PAUSED" | "DELETING";
  /** Of each machine: as a real one has reported it, or else as declared. */
  readonly size: Amounts;
  /** Of each machine, likewise. */
  readonly attributes: Readonly<Record<string, string>>;
  /** The first and last port of each range, likewise. */
  readonly ports?: readonly (readonly number[])[] | undefined;
  /** It declares GPUs, and so takes only work with GPUs. */
  readonly only_gpus?: boolean | undefined;
  /** What operators' `everyAgent` services need of each machine. */
  readonly every_agent?: Amounts | undefined;
  /** When its runner last called, to within a minute. */
  readonly last_sync: Time;
  /** Its runner has stopped calling, so no machine starts. */
  readonly silent?: true | undefined;
  /** Of all its machines, including those that have been deleted. */
  readonly hours: number;
  readonly problems: readonly FleetProblem[];
  /** A fleet with `max` lists only the machines that exist. */
  readonly machines: readonly ListedFleetMachine[];
}

export interface FleetList {
  readonly fleets: readonly ListedFleet[];
}

/** No role may use a fleet while it is being checked, or a machine that is being closed. */
export function admitsNoRole({ roles }: Pick<FleetSpec, "roles">): boolean {
  return roles?.length === 0;
}

export const FLEET_DEFAULTS = { min: 0, ready: 0, idleSeconds: 300, startSeconds: 600 } as const;
/** How often a runner calls. */
export const FLEET_SYNC_MS = 10_000;
/** How long a provider's list may lag behind a start. EC2 advises waiting for minutes. */
export const FLEET_LIST_LAG_MS = 300_000;
/** The attribute of a created machine that names its fleet. */
export const FLEET_ATTRIBUTE = "fleet";
/** The number of fleets. Absent without any, so that `status` need not list them. */
export const FLEETS_METRIC = "rimrock/fleets/count";
/** The executor ID of the master's message to built-in frameworks. Its data is `FleetsNotice`. */
export const FLEETS_NOTICE = "rimrock/fleets";
/** Whether fleets exist, and if so, whether any agent of the cluster is on. */
export type FleetsNotice = "NONE" | "ALL_OFF" | "SOME_ON";
/** Likewise, to the services. Its data is the longest `startSeconds` of all fleets. */
export const FLEET_START_NOTICE = "rimrock/fleet-start";
/** Likewise, to the jobs. Its data lists the IDs of the demand whose machines are on their way. */
export const FLEET_BOOT_NOTICE = "rimrock/fleet-boot";
/** Likewise, to the runs. Its data lists the claims under a person's limit that fit no fleet. */
export const FLEET_UNFIT_NOTICE = "rimrock/fleet-unfit";
