/** Backup tasks with the production checks and retention, on an imitation of restic. */
import { list, saveAndExpire } from "../../../agent/host/backups/backup-tasks.ts";
import { Repository } from "../../../agent/host/backups/repository.ts";
import { volumeNameOf } from "../../../agent/host/backups/restic.ts";
import { Sizes } from "../../../agent/host/backups/sizes.ts";
import type { BackupTerms } from "../../../worker/protocol/rimrock/sharing.ts";
import type { Host } from "./host.ts";
import { hasRecords } from "./oracle.ts";
import type { DataWorld } from "./world.ts";

export const KEEP = 2;

interface Snapshot {
  readonly id: string;
  readonly hostname: string;
  readonly tags: readonly string[];
  readonly paths: readonly string[];
  /** The name of the volume with the records. */
  readonly name: string;
  /** Empty if the dump has failed. */
  readonly records: readonly number[];
  readonly isManual: boolean;
}

/** A dump has a schema, and a failed one only gzip's header. */
const bytesOf = ({ length }: readonly number[]) => (length > 0 ? 5_000 + 10 * length : 20);

export class Backups {
  snapshots: Snapshot[] = [];
  /** As with `dump | gzip`, which succeeds when the dump fails. */
  dumpsFail = false;
  lastRestore: { snapshot: Snapshot; volume: string } | undefined;
  readonly #world: DataWorld;
  #count = 0;

  constructor(world: DataWorld) {
    this.#world = world;
  }

  /** Those that hold data, oldest first. */
  intact(series: string): Snapshot[] {
    return this.snapshots.filter((it) => it.hostname === series && it.records.length > 0);
  }

  async perform(host: Host, terms: BackupTerms) {
    const { volume_ids: all = [] } = terms;
    const volume = all.find(hasRecords) ?? "";
    const [name, sources] = [volumeNameOf(volume), all.map(volumeNameOf)];
    const records = this.dumpsFail ? [] : host.read(volume);
    const time = new Date(this.#world.wallMs()).toISOString();
    const run = async (argv, _signal, onLine) => {
      const stdout = this.#restic(argv, { name, records, time, isManual: terms.manual === true });
      onLine?.(stdout);
      return { code: 0, stdout, stderr: "" };
    };
    const repository = new Repository({ sources, scratch: "/", run }, terms, undefined);
    if (terms.action === "list") return await list(repository);
    if (volume === "") return { backups: [] };
    const state = host.stateOf(terms.role, volume);
    if (state === "MISSING") return { backups: [], problem: "a volume was deleted" };
    if (terms.action === "restore") {
      const snapshot = this.snapshots.find(({ id }) => id === terms.snapshot);
      if (!snapshot || state !== "IDLE" || host.read(volume).length > 0)
        return { backups: [], problem: "the backup is gone, or the volume is in use" };
      const wanted = terms.backup_names?.[all.indexOf(volume)] ?? name;
      if (snapshot.name !== wanted) return { backups: [], problem: `it has no volume '${wanted}'` };
      host.fill(volume, String(snapshot.records));
      this.lastRestore = { snapshot, volume };
      return { backups: [] };
    }
    const sizes = new Sizes(sources);
    sizes.add(name, "db.sql.gz", bytesOf(records));
    const report = await saveAndExpire(repository, terms, {
      startedEmpty: host.established.has(volume) ? [] : [name],
      measure: async () => sizes,
      isEmpty: () => host.read(volume).length === 0,
      markEstablished: () => host.established.add(volume),
    });
    // The repository has read the real clock.
    return { ...report, backups: report.backups.map((it) => ({ ...it, time })) };
  }

  #restic([verb, ...words]: string[], made: object): string {
    const flag = (name: string) => words.find((it) => it.startsWith(name))?.slice(name.length);
    const named = this.snapshots.filter(({ id }) => words.includes(id));
    if (verb === "snapshots") return JSON.stringify(this.snapshots);
    if (verb === "ls")
      return `{"type": "file", "path": "/${named[0].name}/db.sql.gz", "size": ${bytesOf(named[0].records)}}`;
    if (verb === "forget") {
      for (const snapshot of named) this.#forget(snapshot);
      return "";
    }
    if (verb !== "backup") throw new Error(`restic ${verb} is not imitated`);
    const id = String(++this.#count).padStart(8, "0");
    const [hostname, tags] = [flag("--host="), flag("--tag=").split(",")];
    const paths = words.slice(words.indexOf("--") + 1).map((it) => `/${it}`);
    this.snapshots.push({ ...made, id, hostname, tags, paths });
    return `snapshot ${id} saved`;
  }

  /** An intact backup needs `KEEP` intact successors. Manual ones displace no scheduled one. */
  #forget(snapshot: Snapshot): void {
    const { id, hostname, records, isManual } = snapshot;
    const { length } = this.intact(hostname).filter(
      (it) => it.id > id && (isManual || !it.isManual),
    );
    if (records.length > 0 && length < KEEP)
      this.#world.clock.fail(`RETENTION: backup ${id} of ${hostname} had ${length} successors`);
    this.snapshots = this.snapshots.filter((it) => it !== snapshot);
  }
}
