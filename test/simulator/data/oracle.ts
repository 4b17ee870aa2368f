/**
 * The writers, and the records that Rimrock owes them. The oracle sees only processes, disks and
 * what commands have printed. A *dataset* is what a user would call one database.
 *
 * 1. Two writers never have the same directory.
 * 2. An owed record is on some disk.
 * 3. Once faults have ended, each writer has all owed records of its dataset, unless `status`
 *    names a volume that has the missing ones.
 */
import type { Host } from "./host.ts";
import type { DataWorld } from "./world.ts";

export interface Writer {
  readonly service: string;
  readonly dataset: string;
  readonly host: Host;
  readonly volume: string;
  crash(): void;
}

/** As commands print it. */
export const nameOf = (volume: string) => volume.replace(/.*instance-(\w{8}).*#/, "$1/");
/** A service may have a second volume, to which it writes no records. */
export const SPARE = "spare";
export const hasRecords = (volume: string) => !volume.endsWith(`#${SPARE}`);
const described = (it: Writer) => `${it.service} on ${it.host.name} (${nameOf(it.volume)})`;

export class Oracle {
  readonly writers = new Set<Writer>();
  /** The writer of each record, by its number. */
  readonly authors: Writer[] = [];
  readonly owed = new Set<number>();
  /** Volumes whose further records a command has given up, until the next check. */
  readonly #givenUp = new Set<string>();
  readonly #world: DataWorld;
  readonly #hosts: readonly Host[];

  constructor(world: DataWorld, hosts: readonly Host[]) {
    [this.#world, this.#hosts] = [world, hosts];
  }

  start(writer: Writer): void {
    const { host, volume } = writer;
    this.#world.note(`  ${described(writer)} starts with ${host.read(volume).length} records`);
    const other = [...this.writers].find((it) => it.host === host && it.volume === volume);
    if (other) throw new Error(`OVERLAP: ${described(writer)} started beside ${other.service}`);
    this.writers.add(writer);
    this.append(writer);
  }

  append(writer: Writer): void {
    const { volumes } = writer.host.machine;
    const record = this.authors.push(writer) - 1;
    if (volumes.has(writer.volume))
      volumes.set(writer.volume, `${volumes.get(writer.volume)} ${record}`);
    if (!this.#givenUp.has(writer.volume)) this.owed.add(record);
  }

  /** A command has said that the records of these writers are gone. */
  release(isMeant: (author: Writer, record: number) => boolean): void {
    for (const record of this.owed)
      if (isMeant(this.authors[record], record)) this.owed.delete(record);
  }

  /** A command has said so about their future records too. */
  giveUp(isMeant: (author: Writer) => boolean): void {
    for (const { volume } of this.authors.filter(isMeant)) this.#givenUp.add(volume);
  }

  /** The records on the volumes that the text names, or on all volumes. */
  stored(text?: string): Set<number> {
    const records = this.#hosts.flatMap((host) =>
      [...host.machine.volumes.keys()]
        .filter((volume) => text?.includes(nameOf(volume)) ?? true)
        .flatMap((volume) => host.read(volume)),
    );
    return new Set(records);
  }

  check(status: string): void {
    this.#givenUp.clear();
    const [stored, reported] = [this.stored(), this.stored(status)];
    this.#expectNone("DESTROYED: no disk has", (record) => !stored.has(record));
    this.release((_, record) => reported.has(record) && !this.#isServed(record));
    for (const writer of this.writers) {
      const served = new Set(writer.host.read(writer.volume));
      this.#expectNone(
        `HIDDEN: ${described(writer)} lacks`,
        (record) => this.authors[record].dataset === writer.dataset && !served.has(record),
      );
    }
  }

  #isServed(record: number): boolean {
    return [...this.writers].some(({ host, volume }) => host.read(volume).includes(record));
  }

  #expectNone(problem: string, isLost: (record: number) => boolean): void {
    const lost = [...this.owed].filter(isLost);
    const authors = new Set(lost.map((record) => described(this.authors[record])));
    if (lost.length > 0)
      throw new Error(`${problem} ${lost.length} records of ${[...authors].join(", ")}`);
  }
}
