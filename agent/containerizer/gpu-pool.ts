/** Assigns NVIDIA GPUs to containers, and records that in `<id>.gpus` for recovery. */
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { ContainerId, GpuDevice, GpuOwners, LaunchError } from "./containerizer.ts";
import { readIfReadable, writePrivate } from "./host/files.ts";

export class GpuPool implements GpuOwners {
  readonly #runtimeDirectory: string;
  readonly #gpus: readonly GpuDevice[];
  readonly #owners = new Map<number, ContainerId>();

  constructor(runtimeDirectory: string, gpus: readonly GpuDevice[]) {
    this.#runtimeDirectory = runtimeDirectory;
    this.#gpus = gpus;
  }

  take(id: ContainerId, count: number): Result<readonly GpuDevice[], LaunchError> {
    if (count === 0) return ok([]);
    const free = this.#gpus.filter(({ minor }) => !this.#owners.has(minor));
    if (free.length < count) {
      const why = `only ${free.length} of ${this.#gpus.length} GPUs are free`;
      return err({ code: "NOT_SUPPORTED", what: `${count} GPUs`, why });
    }
    const taken = free.slice(0, count);
    const written = writePrivate(this.#pathOf(id), taken.map(({ minor }) => minor).join(","));
    if (!written.ok) return written;
    for (const { minor } of taken) this.#owners.set(minor, id);
    return ok(taken);
  }

  recover(id: ContainerId): void {
    const text = readIfReadable(this.#pathOf(id)) ?? "";
    for (const minor of text.split(",").filter(Boolean)) this.#owners.set(Number(minor), id);
  }

  release(id: ContainerId): void {
    for (const [minor, owner] of [...this.#owners]) if (owner === id) this.#owners.delete(minor);
  }

  #pathOf(id: ContainerId): string {
    return `${this.#runtimeDirectory}/${id}.gpus`;
  }
}
