/** The process groups of a node's tasks. They end with this process, even if it is killed. */

import { spawn } from "node:child_process";
import type { Writable } from "node:stream";
import { ignoreErrors } from "../../../../system/files.ts";

/** Each line replaces the list. The input ends when this process does. */
const GUARD = `trap '' TERM INT HUP QUIT; while read -r line; do all=$line; done; kill -9 $all`;

export class Groups {
  /** As for kill(2), a group is negative. */
  readonly #targets = new Set<number>();
  #guard: Writable | undefined;

  /** Call this before the first task starts. */
  guard(onError: (error: Error) => void): void {
    const shell = spawn("/bin/sh", ["-c", GUARD], {
      env: {},
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    // A guard that was killed must not end the step.
    this.#guard = shell.on("error", onError).stdin?.on("error", () => undefined);
  }

  add(target: number): void {
    this.#targets.add(target);
    this.#tell();
  }

  /** The number of an empty group may be given to a stranger. */
  dropIfEmpty(target: number): void {
    if (ignoreErrors(() => process.kill(target, 0))) return;
    this.#targets.delete(target);
    this.#tell();
  }

  signal(name: NodeJS.Signals): void {
    for (const target of this.#targets) ignoreErrors(() => process.kill(target, name));
    if (name !== "SIGKILL") return;
    this.#targets.clear();
    this.#tell();
  }

  #tell(): void {
    this.#guard?.write(`${[...this.#targets].join(" ")}\n`);
  }
}
