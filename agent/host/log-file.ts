/** A copy of the agent's recent log, for its file API: `log`, and before that `log.1`. */
import { closeSync, fstatSync, openSync, renameSync, writeSync } from "node:fs";
import { join } from "node:path";
import { ignoreErrors, makeDirectory } from "../system/files.ts";

const FILE_BYTES = 1024 * 1024;
/** A line may quote an executor's message of any length. */
const LINE_LENGTH = 16 * 1024;

export function logFolder(workDirectory: string): string {
  return join(workDirectory, "meta", "log");
}

/** The name in `logFolder` for a path of the file API: "" for the folder, undefined for others. */
export function logFileName(path: string): string | undefined {
  const match = /^\/*slave(?:\/+(log|log\.1))?\/*$/.exec(path);
  return match === null ? undefined : (match[1] ?? "");
}

export class LogFile {
  readonly #folder: string;
  #file: number | undefined;

  /** Only the process that holds the work directory may append. */
  constructor(workDirectory: string) {
    this.#folder = logFolder(workDirectory);
  }

  /** Never throws: a line that a full disk loses is still on stderr. */
  append(line: string): void {
    const path = join(this.#folder, "log");
    ignoreErrors(() => {
      if (this.#file !== undefined && fstatSync(this.#file).size >= FILE_BYTES) {
        closeSync(this.#file);
        this.#file = undefined;
        renameSync(path, `${path}.1`);
      }
      if (this.#file === undefined) {
        makeDirectory(this.#folder, 0o700);
        this.#file = openSync(path, "a", 0o600);
      }
      writeSync(this.#file, `${line.slice(0, LINE_LENGTH)}\n`);
    });
  }
}
