/** Puts back the limits that another program has changed in a container's cgroup. */

import { readIfReadable } from "../../system/files.ts";
import { REPAIR_EVERY_MS } from "../../system/waiting.ts";
import { optionalAmount, writeCgroupFile } from "./cgroup-file.ts";
import { controllersOf, directoryOf, type Hierarchy } from "./hierarchy.ts";

/** Each name starts with its controller. */
const FILES = {
  1: [
    "cpu.shares",
    "cpu.cfs_quota_us",
    "memory.limit_in_bytes",
    "memory.memsw.limit_in_bytes",
    "pids.max",
  ],
  2: ["cpu.weight", "cpu.max", "memory.max", "memory.swap.max", "pids.max"],
} as const;

type Limit = readonly [directory: string, file: string, value: string];

export class LimitWatch {
  readonly #hierarchy: Hierarchy;
  readonly #log: ((line: string) => void) | undefined;
  /** By the cgroup's name. */
  readonly #limits = new Map<string, readonly Limit[]>();
  #timer: NodeJS.Timeout | undefined;

  constructor(hierarchy: Hierarchy, log: ((line: string) => void) | undefined) {
    this.#hierarchy = hierarchy;
    this.#log = log;
  }

  /** Reads the limits back, because the kernel rounds them. */
  keep(name: string): void {
    const limits = FILES[this.#hierarchy.version].flatMap((file): Limit[] => {
      const controller = controllersOf(this.#hierarchy).find((it) => file.startsWith(`${it}.`));
      const directory = controller && directoryOf(this.#hierarchy, controller, name);
      const value = directory && readIfReadable(`${directory}/${file}`);
      return directory && value ? [[directory, file, value]] : [];
    });
    this.#limits.set(name, limits);
    this.#timer ??= setTimeout(() => this.#repair(), REPAIR_EVERY_MS).unref();
  }

  delete(name: string): void {
    this.#limits.delete(name);
  }

  #repair(): void {
    this.#timer = this.#limits.size > 0 ? this.#timer?.refresh() : undefined;
    for (const [directory, file, value] of [...this.#limits.values()].flat()) {
      if ((readIfReadable(`${directory}/${file}`) ?? value) === value) continue;
      // A limit below the usage would kill the task in v2, and fails in v1. Later rounds try again.
      if (
        file === "memory.max" &&
        (optionalAmount(directory, "memory.current") ?? 0) > Number(value)
      )
        continue;
      if (writeCgroupFile(directory, file, value).ok)
        this.#log?.(`restored ${directory}/${file} to ${value}`);
    }
  }
}
