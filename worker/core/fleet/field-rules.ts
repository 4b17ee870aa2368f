/**
 * The constraints of a demand that offer constraints cannot express. The field's value must be or
 * contain `has`. Each value takes `most` instances, `extra` values take one more, and at most
 * `values` are used. `counts` has the instances that exist, by value.
 */

import { comparedText, hasValue } from "../../protocol/agents/attribute-text.ts";
import type { FieldRule } from "../../protocol/rimrock/sharing.ts";
import { agentAttributes, agentDomain } from "../facts/agent.ts";
import type { DemandRow } from "../state/fleet-rows.ts";
import type { PlannedMachine } from "./planned-machines.ts";

/** A machine whose name is not known yet stands for its own hostname. */
type Value = string | PlannedMachine;

export function hasValues({ fieldRules = [] }: DemandRow, planned: PlannedMachine): boolean {
  return fieldRules.every(
    ({ field, has }) => has === undefined || hasValue(String(valueIn(planned, field)), has),
  );
}

/** Counts the instances of one demand as a plan places them. */
export class FieldCounts {
  readonly #rules: readonly (readonly [FieldRule, Map<Value, number>])[];

  constructor({ fieldRules = [] }: DemandRow) {
    this.#rules = fieldRules.flatMap((it) =>
      it.has === undefined
        ? [[it, new Map<Value, number>(Object.entries(it.counts ?? {}))] as const]
        : [],
    );
  }

  /** Counts and returns as many of the instances as the rules allow on the machine. */
  take(planned: PlannedMachine, instances: number): number {
    if (instances === 0) return 0;
    const taken = this.#rules.reduce(
      (most, it) => Math.min(most, roomIn(planned, ...it)),
      instances,
    );
    for (const [{ field }, counts] of taken > 0 ? this.#rules : []) {
      const value = valueIn(planned, field);
      counts.set(value, (counts.get(value) ?? 0) + taken);
    }
    return taken;
  }

  /** The field whose rule allows no further instance on the machine. */
  fullField(planned: PlannedMachine): string | undefined {
    return this.#rules.find((it) => roomIn(planned, ...it) === 0)?.[0].field;
  }
}

function roomIn(
  planned: PlannedMachine,
  rule: FieldRule,
  counts: ReadonlyMap<Value, number>,
): number {
  const { field, most = Infinity, extra = 0, values = Infinity } = rule;
  const here = counts.get(valueIn(planned, field)) ?? 0;
  if (here === 0 && counts.size >= values) return 0;
  const hasExtra = extra > 0 && [...counts.values()].filter((it) => it > most).length < extra;
  return Math.max(0, most + Number(hasExtra) - here);
}

/** The demand's offer constraints rule out the machines that lack the field. */
function valueIn(planned: PlannedMachine, field: string): Value {
  const { agent } = planned;
  if (field === "hostname" || field === "@hostname") return agent.id ? agent.hostname : planned;
  if (field === "@region" || field === "@zone")
    return agentDomain(agent)?.fault_domain?.[field === "@zone" ? "zone" : "region"].name ?? "";
  const attribute = agentAttributes(agent)?.find(({ name }) => name === field);
  return attribute ? comparedText(attribute) : "";
}
