/** The logs of what the running test file has started. CI keeps them if the file fails. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const LOG_CHARACTERS_MAX = 100_000;

let logs: { readonly name: string; readonly read: () => string }[] | undefined;

/** Until this is called, nothing is kept: benchmarks use the same harnesses, for hours. */
export function startKeepingLogs(): void {
  logs = [];
}

/** `read` is called after the failed test's cleanup, so its text must outlive that. */
export function keepLog(name: string, read: () => string): void {
  logs?.push({ name, read });
}

/** Keeps the logs of a cluster's data folder. Call the result just before removing the folder. */
export function keepClusterLogs(dataDir: string): () => void {
  const folder = join(dataDir, "logs");
  const sectionOf = (name: string): string =>
    section(name, () => readFileSync(join(folder, name), "utf8"));
  const read = (): string =>
    existsSync(folder) ? readdirSync(folder).map(sectionOf).join("") : "";
  let copy: string | undefined;
  keepLog(folder, () => copy ?? read());
  return () => {
    if (logs !== undefined) copy = textOrError(read);
  };
}

export function readLogs(): string {
  const sections = logs?.map(({ name, read }) => section(name, read, 10 * LOG_CHARACTERS_MAX));
  // Each test registers the shared control plane again, and polled commands repeat their output.
  return [...new Set(sections)].join("");
}

function section(name: string, read: () => string, length = LOG_CHARACTERS_MAX): string {
  const text = textOrError(read).slice(-length);
  return text && `--- ${name}\n${text}\n`;
}

/** An unreadable log must neither replace the test's own error nor stop its cleanup. */
function textOrError(read: () => string): string {
  try {
    return read();
  } catch (error) {
    return `(cannot be read: ${error})`;
  }
}
