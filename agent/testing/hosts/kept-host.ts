/** The master's host behind its keeper, as in the master's object, and a fake of time travel. */
import { Keeper, type KeeperPorts } from "../../../worker/durable/backup/keeper.ts";
import type { MasterHost } from "../../../worker/durable/master-host.ts";
import { defined } from "../../../worker/std/assert.ts";
import type { Disk } from "./disk.ts";

/** The casts stand for the object's methods, each of which forwards to one of the two. */
export function keptHost(host: MasterHost, ports: KeeperPorts): MasterHost {
  const keeper = new Keeper(host, ports);
  const invoke = (target: object, method: string, args: unknown[]) =>
    Reflect.apply(Reflect.get(target, method), target, args);
  // `MemoryObject` takes the exception of a live instance for a bug.
  const end = (error: unknown): never => {
    ports.abort(String(error));
    throw error;
  };
  const get =
    (_: object, method: string) =>
    async (...args: unknown[]) => {
      if (method === "start") return Promise.allSettled([keeper.serve(() => {})]);
      if (method in keeper) return (invoke(keeper, method, args) as Promise<unknown>).catch(end);
      const starting = keeper.serve(() => {});
      if (starting) await starting.catch(end);
      return invoke(host, method, args);
    };
  return new Proxy({}, { get }) as MasterHost;
}

/** Point-in-time recovery that reaches the moments which a test has marked. */
export class FakeRecovery {
  readonly #disk: () => Disk;
  readonly #bookmarks = new Map<string, Disk>();
  #next: Disk | undefined;

  constructor(disk: () => Disk) {
    this.#disk = disk;
  }

  mark(bookmark: string): string {
    this.#bookmarks.set(bookmark, this.#disk().copy());
    return bookmark;
  }

  async getBookmarkForTime(time: Date): Promise<string> {
    if (this.#bookmarks.has(time.toISOString())) return time.toISOString();
    throw new Error("no history of that time");
  }

  async onNextSessionRestoreBookmark(bookmark: string): Promise<string> {
    this.#next = defined(this.#bookmarks.get(bookmark), "the bookmark is known").copy();
    return this.mark(`undo-${this.#bookmarks.size}`);
  }

  /** The disk that a new instance starts with. */
  nextSession(): Disk {
    const disk = this.#next ?? this.#disk();
    this.#next = undefined;
    return disk;
  }
}
