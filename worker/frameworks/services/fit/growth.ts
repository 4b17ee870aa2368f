/** Checks that instances with volumes can grow where they are, before an update stops them. */

import type { Amounts } from "../../../protocol/records/records.ts";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import {
  persistentVolumesOf,
  type RunSpec,
  scalarsOf,
} from "../../../protocol/services/run-spec.ts";
import { mayUse } from "../../../resources/roles.ts";
import { resourceNoun } from "../../../sdk/placement/failure-text.ts";
import { formatAmount } from "../../../std/readable.ts";
import type { FitCheck } from "../../fit/check.ts";
import { freeOn, type Machine, minus, plus, reservedAgainst } from "../../fit/survey.ts";
import { definitionOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { instancesWithData } from "../core/volumes/own.ts";

/** A message, if an agent lacks what its running instances would grow by. */
export function noRoomToGrow(
  state: State,
  { survey }: FitCheck,
  spec: RunSpec,
): string | undefined {
  const free = new Map<string, Amounts>();
  for (const instance of instancesWithData(state, spec.id).filter(({ launch }) => launch)) {
    const machine = survey.machines.find(({ id }) => id === instance.site?.agentId);
    if (machine === undefined) continue;
    const growth = minus(reservedBy(spec), reservedBy(definitionOf(state, instance).spec));
    const room = free.get(machine.id) ?? roomOn(machine, spec.role);
    for (const [name, more] of Object.entries(growth)) {
      const left = Math.max(0, room[name] ?? 0);
      if (more < left + 0.0005) continue;
      const [needed, has] = [more, left].map((amount) => formatAmount(name, amount));
      return (
        `Instance ${instanceName(instance)} is pinned to ${machine.hostname} by its persistent volume ` +
        `and needs ${needed} more ${resourceNoun(name)} there, but at most ${has} is free.`
      );
    }
    free.set(machine.id, minus(room, growth));
  }
  return undefined;
}

function reservedBy(spec: RunSpec): Amounts {
  const sizes = scalarsOf(spec);
  const disk = persistentVolumesOf(spec).reduce((sum, { size }) => sum + size, sizes.disk ?? 0);
  return { ...sizes, disk };
}

/** An upper bound: the role's own reservations may be those of other services. */
function roomOn(machine: Machine, role: string): Amounts {
  const { total, reserved, yielding } = machine;
  const others = Object.entries(reserved).flatMap(([to, it]) => (mayUse(role, to) ? [] : [it]));
  const usable = others.reduce(minus, total);
  return Object.fromEntries(
    Object.entries(minus(plus(freeOn(machine), yielding), reservedAgainst(machine, role))).map(
      ([name, it]) => [name, Math.min(it, usable[name] ?? 0)],
    ),
  );
}
