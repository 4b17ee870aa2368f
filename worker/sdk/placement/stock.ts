/** Resources that are taken piece by piece, earlier entries first. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { isPlain, toThousandths } from "../resources.ts";

export class Stock {
  readonly #entries: mesos.Resource[];

  constructor(resources: readonly mesos.Resource[]) {
    this.#entries = [...resources];
  }

  rest(): mesos.Resource[] {
    return this.#entries.filter((it) => it.scalar?.value !== 0 && it.ranges?.range?.length !== 0);
  }

  /** Takes as much of `amount` as there is. */
  takeScalar(name: string, amount: number): mesos.Resource[] {
    const taken: mesos.Resource[] = [];
    let missing = Math.round(amount * 1_000);
    for (const entry of this.#entries) {
      if (entry.name !== name || !isPlain(entry)) continue;
      const thousandths = Math.min(missing, toThousandths(entry));
      if (thousandths > 0) taken.push(this.cut(entry, thousandths));
      missing -= thousandths;
    }
    return taken;
  }

  /** Takes a piece of one entry of `rest()`. */
  cut(entry: mesos.Resource, thousandths: number): mesos.Resource {
    const value = (toThousandths(entry) - thousandths) / 1_000;
    this.#entries[this.#entries.indexOf(entry)] = { ...entry, scalar: { value } };
    return { ...entry, scalar: { value: thousandths / 1_000 } };
  }

  takePort(number: number): mesos.Resource | undefined {
    const port = BigInt(number);
    for (const [index, entry] of this.#entries.entries()) {
      const ranges = portsOf(entry);
      const at = ranges.findIndex(({ begin, end }) => begin <= port && port <= end);
      const found = ranges[at];
      if (found === undefined) continue;
      const around = [
        { begin: found.begin, end: port - 1n },
        { begin: port + 1n, end: found.end },
      ].filter(({ begin, end }) => begin <= end);
      this.#entries[index] = { ...entry, ranges: { range: ranges.toSpliced(at, 1, ...around) } };
      return { ...entry, ranges: { range: [{ begin: port, end: port }] } };
    }
    return undefined;
  }

  /** A free port, chosen at random so that one that was just freed is rarely used again. */
  anyPort(random: () => number, avoided: readonly number[] = []): number | undefined {
    if (avoided.length > 0) {
      const others = new Stock(this.#entries);
      for (const port of avoided) others.takePort(port);
      return others.anyPort(random) ?? this.anyPort(random);
    }
    const ranges = this.#entries.map(portsOf).find(({ length }) => length > 0) ?? [];
    const sizeOf = ({ begin, end }: mesos.ValueRange) => Number(end) - Number(begin) + 1;
    let skipped = Math.floor(random() * ranges.reduce((sum, range) => sum + sizeOf(range), 0));
    for (const range of ranges) {
      if (skipped < sizeOf(range)) return Number(range.begin) + skipped;
      skipped -= sizeOf(range);
    }
    return undefined;
  }
}

function portsOf(entry: mesos.Resource): readonly mesos.ValueRange[] {
  return entry.name === "ports" && isPlain(entry) ? (entry.ranges?.range ?? []) : [];
}
