/**
 * The rows that left the checkpoint and that the agent's own API still shows: runs that are over,
 * their executors and frameworks. A file each, beside the checkpoint and out of every task's reach:
 *
 *   <directory>/run-<container>   <directory>/executor-<container>   <directory>/framework-<id>
 *
 * 1. A row is written before the commit that deletes it, and written again after a crash in
 *    between.
 * 2. A run's file lives as long as its row in the bounded `completedRun`. The other files live
 *    while a completed or ending run refers to them.
 * 3. A power failure may lose a new file. The API then omits that row; nothing else depends on it.
 */
import { readdirSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { FrameworkId } from "../../../worker/protocol/ids.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Change, Row } from "../../../worker/std/table.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import type { CompletedRunRow, ExecutorRow, FrameworkRow, RunRow } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { errnoOf, makeDirectory } from "../../system/files.ts";
import { deleteFile } from "../../system/quick-delete.ts";

type Kind = "run" | "executor" | "framework";

export class History {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Removes what a crash left. The error is a sentence. */
  open(state: AgentState): Result<void, string> {
    return guarded(this.#directory, () => {
      makeDirectory(this.#directory, 0o700);
      const needed = neededNames(state);
      for (const name of readdirSync(this.#directory)) {
        if (!needed.has(name)) this.#remove(name);
      }
    });
  }

  /** Call this before committing the Changes. The error is a sentence, and is not fatal. */
  keep(changes: readonly Change[]): Result<void, string> {
    for (const { table, key, before, after } of changes) {
      if (before === undefined || after !== undefined || !isKind(table)) continue;
      const path = join(this.#directory, nameOf(table, key));
      const text = JSON.stringify(before);
      const written = guarded(path, () => writeFileSync(path, text, { mode: 0o600 }));
      if (!written.ok) return written;
    }
    return ok(undefined);
  }

  /** Call this after the commit, with the resulting `state`. */
  forget(changes: readonly Change[], state: AgentState): void {
    // A deleted run becomes a completed run, so its files stay.
    const left = changes.filter(
      ({ table, after }) => after === undefined && table !== "run" && namesOf[table] !== undefined,
    );
    if (left.length === 0) return;
    const needed = neededNames(state);
    for (const { table, before } of left) {
      if (before === undefined) continue;
      for (const name of namesOf[table]?.(before) ?? []) {
        if (!needed.has(name)) this.#remove(name);
      }
    }
  }

  async run(id: ContainerId): Promise<RunRow | undefined> {
    return (await this.#read("run", id)) as RunRow | undefined;
  }

  async executor(id: ContainerId): Promise<ExecutorRow | undefined> {
    return (await this.#read("executor", id)) as ExecutorRow | undefined;
  }

  async framework(id: FrameworkId): Promise<FrameworkRow | undefined> {
    return (await this.#read("framework", id)) as FrameworkRow | undefined;
  }

  /** The agent wrote the file, so its shape is known. A torn file counts as missing. */
  async #read(kind: Kind, key: string): Promise<unknown> {
    try {
      return JSON.parse(await readFile(join(this.#directory, nameOf(kind, key)), "utf8"));
    } catch {
      return undefined;
    }
  }

  #remove(name: string): void {
    try {
      deleteFile(join(this.#directory, name));
    } catch {
      // The next `open` tries again.
    }
  }
}

function isKind(table: string): table is Kind {
  return table === "run" || table === "executor" || table === "framework";
}

function nameOf(kind: Kind, key: string): string {
  return `${kind}-${key}`;
}

/** By table: the files that may become unnecessary when a row is deleted. */
const namesOf: { readonly [table: string]: ((row: Row) => readonly string[]) | undefined } = {
  // Each function receives only the rows of its own table.
  framework: (row) => [nameOf("framework", (row as FrameworkRow).id)],
  executor: (row) => [nameOf("executor", (row as ExecutorRow).containerId)],
  completedRun: (row) => {
    const { containerId, parentId, frameworkId } = row as CompletedRunRow;
    const executor = parentId === undefined ? [] : [nameOf("executor", parentId)];
    return [nameOf("run", containerId), ...executor, nameOf("framework", frameworkId)];
  },
};

function neededNames(state: AgentState): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { containerId } of state.completedRun.values()) names.add(nameOf("run", containerId));
  for (const rows of [state.completedRun.values(), state.run.values()]) {
    for (const { parentId, frameworkId } of rows) {
      if (parentId !== undefined) names.add(nameOf("executor", parentId));
      names.add(nameOf("framework", frameworkId));
    }
  }
  return names;
}

function guarded(path: string, work: () => void): Result<void, string> {
  try {
    work();
    return ok(undefined);
  } catch (cause) {
    return err(`cannot store the task history in ${path}: ${errnoOf(cause)}`);
  }
}
