/** The smallest set of faults with which a seed still fails. */
import { type FaultKind, faultKinds, optionsOf, type Variant } from "./options.ts";
import { type Failure, simulateSeed } from "./simulate.ts";

export interface Shrunk {
  readonly failure: Failure;
  readonly without: readonly FaultKind[];
}

/** Leaves out one kind of fault after the other while the seed fails, by whatever rule. */
export async function shrink(failure: Failure, { without, ...size }: Variant): Promise<Shrunk> {
  let smallest: Shrunk = { failure, without };
  for (const kind of faultKinds) {
    if (failure.options.faults[kind] === 0) continue;
    const tried = [...smallest.without, kind];
    const simulated = await simulateSeed(optionsOf(failure.options.seed, size, tried));
    if (!simulated.ok) smallest = { failure: simulated.failure, without: tried };
  }
  return smallest;
}
