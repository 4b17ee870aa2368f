/** Test files share a process, so a loop that a file leaves behind must notice the file's end. */

let current = new AbortController();

/** Aborted once the running test file has ended. Outside vitest, that never happens. */
export function fileEnded(): AbortSignal {
  return current.signal;
}

export function endFile(): void {
  current.abort();
  current = new AbortController();
}
