/** The broken parts that Rimrock reports about itself. */
import {
  COUNTED_LIMITS,
  FREE_PLAN_METRICS,
  warningText,
} from "../../protocol/cloudflare/free-plan.ts";
import { DISK_FULL_TEXT } from "../../protocol/records/alerts.ts";
import { FAULT_ATTRIBUTE, faultOf, MACHINE_FAULTS } from "../../protocol/records/machine-faults.ts";
import { type Get, searchList } from "../get.ts";
import { type Concern, concern } from "./concerns.ts";

export async function surveyMachineFaults(get: Get): Promise<Concern[]> {
  const filter = { state: ["live"], attribute: [FAULT_ATTRIBUTE], limit: 20 } as const;
  const { agents } = await searchList(get, "agents", filter);
  return agents.flatMap(({ id, hostname: name, attributes }) =>
    MACHINE_FAULTS.flatMap((fault) => {
      const why = faultOf(attributes, fault);
      const about = { kind: "agent", id } as const;
      return why ? concern(`agent.${fault}`, { id, name }, { why, about }) : [];
    }),
  );
}

export function limitConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  return COUNTED_LIMITS.flatMap((item) => {
    const percent = metrics[FREE_PLAN_METRICS + item];
    if (percent === undefined) return [];
    const why = warningText(item, percent);
    return concern("master.limit", {}, { why, about: { kind: "agents" } });
  });
}

const WAITS_FOR_OFFERS =
  /^service\.(down|interrupted|degraded|waiting|slow)$|^job\.late|^run\.spare/;

/** Without writing, the schedulers use no offer, so their reasons would blame the agents. */
export function afterFullDisk(concerns: readonly Concern[]): Concern[] {
  const why = "It may be unable to recover until the control plane can save changes";
  return [
    concern("master.disk", {}, { why: DISK_FULL_TEXT, about: { kind: "agents" } }),
    ...concerns
      .filter(({ kind }) => !/^claims?\./.test(kind))
      .map((it) => (WAITS_FOR_OFFERS.test(it.kind) ? { ...it, why } : it)),
  ];
}
