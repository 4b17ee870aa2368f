/**
 * Which offers a task of `rimrock run` can use, and a sentence about those that it cannot. Pure.
 */

import { type Ability, lackOf } from "../../../../worker/protocol/agents/abilities.ts";
import { comparedText, hasValue } from "../../../../worker/protocol/agents/attribute-text.ts";
import { agentLabel } from "../../../../worker/protocol/ids.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { gpuAdmits, gpuMismatch } from "../../../../worker/sdk/placement/gpus.ts";
import { maintenanceConflict } from "../../../../worker/sdk/placement/maintenance.ts";
import type { Constraint } from "../../../../worker/sdk/placement/needs.ts";
import { fieldOf, isHostname, siteOf } from "../../../../worker/sdk/placement/site.ts";
import { takeResources, type Wanted } from "../../../../worker/sdk/resources.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { attributeText } from "../../toolkit/terminal/print.ts";

/** What a task asks of the agent that runs it. */
export interface Demand {
  readonly wanted: Wanted;
  /** Name → value, all of which the agent has to have. */
  readonly attributes: ReadonlyMap<string, string>;
  readonly abilities?: readonly Ability[];
  readonly gpuConstraints?: readonly Constraint[];
  /** When the run times out. */
  readonly deadlineMs?: number;
}

export interface Misfit {
  /** True if waiting for resources cannot help. */
  readonly isPermanent: boolean;
  readonly sentence: string;
}

/** Resources for up to `count` tasks from the offer, or the reason why none fits. */
export function fitTasks(
  offer: mesos.Offer,
  demand: Demand,
  { count, nowMs }: { readonly count: number; readonly nowMs: number },
): Result<readonly (readonly mesos.Resource[])[], Misfit> {
  const where = `agent ${agentLabel({ id: offer.agent_id.value, hostname: offer.hostname })}`;
  const lack = lackOf(offer.rimrock, demand.abilities);
  if (lack !== undefined) return err({ isPermanent: true, sentence: `${where} is ${lack}` });
  for (const [name, value] of demand.attributes) {
    const mismatch = mismatchOf(offer, { name, value });
    if (mismatch) return err({ isPermanent: true, sentence: `${where} ${mismatch}` });
  }
  for (const constraint of demand.gpuConstraints ?? []) {
    const found = fieldOf(siteOf(offer), constraint.field);
    if (found !== undefined && gpuAdmits(constraint, found)) continue;
    return err({ isPermanent: true, sentence: `${where} is ${gpuMismatch(constraint, found)}` });
  }
  const limitMs = demand.deadlineMs && demand.deadlineMs - nowMs;
  const conflict = maintenanceConflict(offer.unavailability, { nowMs, limitMs });
  if (conflict) return err({ isPermanent: false, sentence: `${where} is ${conflict.phrase}` });
  const fitting: (readonly mesos.Resource[])[] = [];
  let rest = offer.resources ?? [];
  while (fitting.length < count) {
    const result = takeResources(rest, demand.wanted);
    if (result.ok) {
      fitting.push(result.taken);
      rest = result.rest;
      continue;
    }
    if (fitting.length > 0) break;
    const lacks = result.shortages.map(({ name, wanted, available }) => {
      const unit = name === "mem" || name === "disk" ? " MB" : "";
      return `${name} (needs ${wanted}${unit}, ${available}${unit} available)`;
    });
    const sentence = `${where} has insufficient ${lacks.join(" and ")}`;
    return err({ isPermanent: false, sentence });
  }
  return ok(fitting);
}

function mismatchOf(
  offer: mesos.Offer,
  { name, value }: { readonly name: string; readonly value: string },
): string | undefined {
  const attribute = offer.attributes?.find((it) => it.name === name);
  const text = attribute ? comparedText(attribute) : fieldOf(siteOf(offer), name);
  if (text === undefined) return `has no attribute ${name}`;
  if (hasValue(text, value)) return undefined;
  if (!attribute && isHostname(name)) return `is not ${value}`;
  return `has ${name}=${attribute ? attributeText(attribute) : text}, not ${value}`;
}
