/** The parameters and answers of `/tasks/search`, `/agents/search` and `/frameworks/search`. */

import type { AgentFeature } from "../agents/abilities.ts";
import type { AgentNetwork } from "../rimrock/checks.ts";
import type * as mesos from "../v1/mesos.ts";
import type { AgentHold } from "./claims.ts";
import type { AgentRecord, Amounts, FrameworkRecord, TaskRecord, Time } from "./records.ts";
import type { Measured } from "./series.ts";

export type Counts<State extends string = string> = { readonly [S in State]?: number };

export interface ListedTask extends TaskRecord {
  /** The master has let go of it, so it changes no more. */
  readonly completed: boolean;
  /** Its latest sample, if it runs and that is recent. Only if `fields` names it. */
  readonly measured?: Measured | undefined;
}

interface Holding {
  /** To tasks and executors. */
  readonly allocated: Amounts;
  readonly allocated_by_role: Readonly<Record<string, Amounts>>;
  readonly offered: Amounts;
  /** Outstanding offers. */
  readonly offers: number;
  /** Tasks that have not ended. */
  readonly tasks: number;
  readonly task_states: Counts<mesos.TaskState>;
}

/** What the master forgets of an agent that is gone. */
type Forgotten = "service" | "ip" | "version" | "registered";

export interface ListedAgent
  extends Omit<AgentRecord, Forgotten>,
    Partial<Pick<AgentRecord, Forgotten>>,
    Holding {
  /** Neither allocated nor offered. Only an active agent has anything free. */
  readonly free: Amounts;
  /** What is held or kept for claims, which is part of `free`. Absent if there is nothing. */
  readonly holds?: readonly AgentHold[] | undefined;
  /** The part of `allocated` that yields to claims, because its tasks asked for spare CPUs. */
  readonly yielding?: Amounts | undefined;
  /** By role, the part of `reserved` that is neither allocated nor kept. Absent without any. */
  readonly idle_reserved?: Readonly<Record<string, Amounts>> | undefined;
  /** What `everyAgent` services need of it, including hidden ones. Only if `fields` names it. */
  readonly every_agent?: Amounts | undefined;
  /** What it cannot run. Absent if it is gone. */
  readonly lacks?: readonly AgentFeature[] | undefined;
  /** Rimrock's version, whereas `version` is that of the Mesos API. Absent if it is gone. */
  readonly rimrock_version?: string | undefined;
  /** What it has announced, such as `spare_cpus`. Agents of earlier releases omit it. */
  readonly features?: readonly string[] | undefined;
  /** The images that it runs, such as `linux/amd64`. Agents of earlier releases omit it. */
  readonly platform?: string | undefined;
  /** The CNI networks for containers that run without Docker. */
  readonly networks?: readonly AgentNetwork[] | undefined;
  /**
   * The Linux capabilities that it grants to containers with Docker's defaults, separated by
   * commas. Absent if it grants all, runs no images itself, or is of an earlier release.
   */
  readonly allowed_capabilities?: string | undefined;
  /** Its machine's maintenance window, if one is scheduled. It may have no end. */
  readonly maintenance?: { readonly start: Time; readonly end?: Time | undefined } | undefined;
  /** Absent unless its tasks have recent samples. */
  readonly measured?: Measured | undefined;
}

export interface ListedFramework extends FrameworkRecord, Holding {
  /** By role: on how many agents a filter is in force. */
  readonly filters: Readonly<Record<string, number>>;
  /** Its largest fraction of any resource of the cluster, offers included. */
  readonly share: number;
  readonly dominant_resource?: string | undefined;
  /** Absent if it has had none since the master started. */
  readonly last_offer?: Time | undefined;
  /** While it counts as `lost`: its scheduler did not return, so the master killed its tasks. */
  readonly lost?: { readonly message: string; readonly until: Time } | undefined;
}

export interface Listed {
  tasks: ListedTask;
  agents: ListedAgent;
  frameworks: ListedFramework;
}
export type ListKind = keyof Listed;
export type ListField<K extends ListKind> = keyof Listed[K] & string;

export const stateGroups = {
  tasks: ["live", "ended", "faulty"],
  agents: ["live", "away", "ended", "faulty", "held", "troubled", "off"],
  frameworks: ["live", "away", "ended", "lost"],
} as const;
export type StateGroup<K extends ListKind> = (typeof stateGroups)[K][number];

export const sortKeys = {
  tasks: ["launched", "since", "name", "id", "state", "role", "framework", "agent"],
  agents: ["name", "id", "state", "since", "registered", "zone", "version", "tasks"],
  frameworks: [
    "registered",
    "since",
    "name",
    "id",
    "state",
    "tasks",
    "offers",
    "share",
    "last_offer",
  ],
} as const;
export type SortKey<K extends ListKind> = (typeof sortKeys)[K][number];

/** These sort by what follows a dot: `free.cpus`, `attributes.rack`. */
export const sortMaps = {
  tasks: ["resources", "measured"],
  agents: ["total", "allocated", "offered", "free", "measured", "attributes"],
  frameworks: ["allocated", "offered"],
} as const;
export type SortMap<K extends ListKind> = (typeof sortMaps)[K][number];

/** A row must match every field that is given. */
export interface ListFilter {
  /** Any of these states and groups. */
  readonly state?: readonly string[] | undefined;
  readonly id?: string | undefined;
  readonly id_prefix?: string | undefined;
  readonly name?: string | undefined;
  /** Every word must occur, in any case. */
  readonly text?: string | undefined;
  /** Includes the roles below it. */
  readonly role?: string | undefined;
  /** These two take an id or a name. */
  readonly framework?: string | undefined;
  readonly agent?: string | undefined;
  /** Of a task or a framework: all of them, as `key` or `key=value`. */
  readonly label?: readonly string[] | undefined;
  /** Likewise of an agent, or of a task's agent. */
  readonly attribute?: readonly string[] | undefined;
  /** Tasks only. */
  readonly run?: number | undefined;
  readonly healthy?: boolean | undefined;
}

export interface ListCounts {
  /** All matches, on whichever page. */
  readonly count: number;
  /** What all filters but `state` match. */
  readonly states: Counts;
  /** Agents only: how many of the DRAINED ones in `states` are off. Absent if none is. */
  readonly off?: number | undefined;
  /** How many matches come before this page. */
  readonly offset: number;
  /** Tasks only: when the oldest completed task that is kept ended. */
  readonly reaches_back_to?: Time | undefined;
}

export type ListPage<K extends ListKind, F extends ListField<K> = ListField<K>> = ListCounts & {
  /** The `cursor` of the next page; absent on the last. */
  readonly next?: string | undefined;
} & { readonly [P in K]: readonly Pick<Listed[K], F>[] };

/** A page without `fields`, for code that serves every kind. */
export type WholePage<K extends ListKind> = ListCounts & { readonly next?: string | undefined } & {
  readonly [P in K]: readonly Listed[K][];
};
