/** How people see a team's three numbers. The master computes them; a view only formats them. */

import type { Amounts } from "../../protocol/records/records.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { formatAmounts, formatSpan } from "../../std/readable.ts";
import type { Columns } from "./view.ts";

/** Memory is in MB. */
export type TeamAmounts = Readonly<Record<"cpus" | "mem" | "gpus", number>>;

/** They include the team's subteams. Null: the control plane is too old to report the number. */
export interface TeamNumbers {
  /** What its tasks are allocated, and what is reserved for it. Spare CPUs do not count. */
  readonly uses: TeamAmounts;
  /** Its weighted part of the machines that it may use, up to its limit. */
  readonly fairShare: TeamAmounts | null;
  /** What its waiting work needs in all. */
  readonly waitsFor: TeamAmounts | null;
}

/** What an operator can set for a team. Memory and disk are in MB. */
export interface TeamSettings {
  /** A team with weight 2 has twice the fair share of a team with the default, 1. */
  readonly weight: number;
  /** What is always kept available for the team. */
  readonly guarantee: Amounts;
  /** Preemptible teams may use the guarantee while it is unused. */
  readonly lends: boolean;
  /** The most that the team may use. */
  readonly limit: Amounts;
  /** The most that each person's runs may use. */
  readonly personLimit: Amounts;
  /** Waiting work may preempt the tasks of a preemptible team with a lower priority. */
  readonly priority: number;
  /** How long its tasks have to exit when they are preempted. Null: it is not preemptible. */
  readonly noticeSeconds: number | null;
}

export function teamAmounts({ cpus = 0, mem = 0, gpus = 0 }: Amounts = {}): TeamAmounts {
  return { cpus, mem, gpus };
}

export function teamNumbers({ uses, fair_share, waits_for }: rimrock.TeamNumbers): TeamNumbers {
  const [fairShare, waitsFor] = [teamAmounts(fair_share), teamAmounts(waits_for)];
  return { uses: teamAmounts(uses), fairShare, waitsFor };
}

/** "8 cpus, 2 GB mem, 1 gpu", "-" for nothing, or "unknown" */
export function teamAmountsText(amounts: TeamAmounts | null): string {
  if (amounts === null) return "unknown";
  return amountsOr("-", Object.fromEntries(Object.entries(amounts).filter(([, it]) => it > 0)));
}

export const teamNumberColumns = {
  USES: ({ uses }) => teamAmountsText(uses),
  "FAIR SHARE": ({ fairShare }) => teamAmountsText(fairShare),
  "WAITS FOR": ({ waitsFor }) => teamAmountsText(waitsFor),
} satisfies Columns<TeamNumbers>;

/** Label → text. */
export const teamSettingRows = {
  Weight: ({ weight }) => String(weight),
  Guarantee: ({ guarantee, lends }) =>
    `${amountsOr("none", guarantee)}${lends ? " (lent when unused)" : ""}`,
  Limit: ({ limit }) => amountsOr("none", limit),
  "Limit per person": ({ personLimit }) => amountsOr("none", personLimit),
  Priority: ({ priority }) => String(priority),
  Preemptible: ({ noticeSeconds: it }) =>
    it === null ? "no" : `yes, with a notice of ${formatSpan(it * 1_000)}`,
} satisfies Columns<TeamSettings>;

function amountsOr(empty: string, amounts: Amounts): string {
  return Object.keys(amounts).length > 0 ? formatAmounts(amounts) : empty;
}
