/**
 * What a Compose project's programs may rely on. The oracle sees only their folders.
 *
 * 1. Starting a container changes no data, and adds some only to an empty folder that the user has
 *    just introduced. Without git, a file may count as an input by its name, and be added.
 * 2. Once faults have ended, each program has all that it has written or was seeded with.
 * 3. Two programs share a database's folder only after a warning, and never PostgreSQL's.
 * 4. PostgreSQL's data stays with its image, since the user never asks for a newer one.
 * 5. A journal beside a mounted file is owed too, unless a plan has warned of that.
 */
import type { Host } from "../host.ts";
import type { DataWorld } from "../world.ts";
import {
  type Files,
  IMPORTED,
  PROGRAMS,
  type Program,
  recordsIn,
  type View,
  write,
} from "./programs.ts";

export interface Writer extends View {
  readonly service: string;
  readonly image: string;
  readonly host: Host;
  crash(): void;
}

export class Oracle {
  readonly writers = new Set<Writer>();
  readonly owed = Object.fromEntries(Object.keys(PROGRAMS).map((it) => [it, new Set<string>()]));
  /** A command has warned of several writers. */
  mayShare = false;
  maySeed = true;
  mayLoseJournal = false;
  /** The project was applied without git, so a local file with the name of an input is one. */
  hasNamesOnly = false;
  starts = 0;
  /** The writers that continue the program's data. Others run on a volume that awaits a rename. */
  readonly #heirs = new Set<Writer>();
  readonly #world: DataWorld;
  #databaseImage = "";
  #records = 0;

  constructor(world: DataWorld) {
    this.#world = world;
  }

  prepared(program: Program, before: Files, after: Files): void {
    const changed = Object.keys(before).filter((path) => before[path] !== after[path]);
    if (changed.length > 0) throw new Error(`REPLACED: ${program} lost ${changed.join(", ")}`);
    const pathsIn = (files: Files) => Object.keys(files).filter((it) => files[it] !== IMPORTED);
    const isInput = (path: string) => this.hasNamesOnly && /^local\d+\.yaml$/.test(path);
    const added = pathsIn(after).filter((path) => !(path in before) && !isInput(path));
    if (added.length > 0 && (!this.maySeed || pathsIn(before).length > 0))
      throw new Error(`SEEDED: ${program} got the local ${added.join(", ")}`);
  }

  start(writer: Writer): void {
    const { program, service, host, folder, image } = writer;
    const [found, owed] = [recordsIn(writer), this.owed[program]];
    this.#world.note(`  ${service} on ${host.name} starts with ${found.length} records`);
    const other = [...this.writers].find((it) => it.folder === folder);
    if (other && !{ web: true, app: this.mayShare, db: false }[program])
      throw new Error(`OVERLAP: ${service} started beside ${other.service}`);
    if (program === "db" && owed.size === 0) this.#databaseImage = image;
    if ([...owed].every((it) => found.includes(it))) this.#heirs.add(writer);
    if (program === "db" && this.#heirs.has(writer) && image !== this.#databaseImage)
      throw new Error(`UPGRADED: ${service} runs a newer image on the old data`);
    // Without a record of its own in the file, a copy that was seeded again would pass for an heir.
    if (writer.sqlite && owed.size === 0) write(writer, "first", 0);
    this.starts++;
    this.writers.add(writer);
    this.append(writer);
  }

  append(writer: Writer): void {
    const { program, sqlite } = writer;
    write(writer, `r${++this.#records}`, this.#world.between("write", 0, 2));
    if (!this.#heirs.has(writer)) return;
    const isExcused = sqlite && !sqlite.isJournalMounted && this.mayLoseJournal;
    const kept = isExcused ? { ...writer, sqlite: { ...sqlite, journal: "" } } : writer;
    for (const it of recordsIn(kept)) this.owed[program].add(it);
  }

  /** A command has destroyed the data, as the user asked. */
  release(program: Program): void {
    this.owed[program].clear();
  }

  check(): void {
    for (const writer of this.writers) {
      const { program, service } = writer;
      const found = new Set(recordsIn(writer));
      const lost = [...this.owed[program]].filter((it) => !found.has(it));
      if (lost.length > 0)
        throw new Error(`HIDDEN: ${service} lacks ${lost.length} records, such as ${lost[0]}`);
    }
    this.maySeed = false;
  }
}
