/** Spare CPUs are revocable CPUs. Unless the agent declares them, they are not in its total. */
import type { Resource, Resources } from "./resource.ts";

export function spareCpus(thousandths: number): Resource {
  return { name: "cpus", reservations: [], revocable: true, kind: "SCALAR", thousandths };
}

export function hasSpare(resources: Resources): boolean {
  return resources.some(isSpare);
}

/** In thousandths. */
export function spareIn(resources: Resources): number {
  let sum = 0;
  for (const it of resources) if (isSpare(it) && it.kind === "SCALAR") sum += it.thousandths;
  return sum;
}

export function withoutSpare(resources: Resources): Resources {
  return hasSpare(resources) ? resources.filter((it) => !isSpare(it)) : resources;
}

/** The part of `held` that has to fit into the agent's total. */
export function drawnFrom(total: Resources, held: Resources): Resources {
  return hasSpare(total) ? held : withoutSpare(held);
}

function isSpare({ name, revocable }: Resource): boolean {
  return revocable === true && name === "cpus";
}
