/**
 * Closes the descriptors other than stdio that the parent left open, such as a `flock` lock or a
 * build server's pipe. Tasks would inherit them and hold them after the agent exits.
 *
 * Node opens its own descriptors with O_CLOEXEC. At startup it also marks inherited ones, but stops
 * at the first free number above 15 (libuv's `uv_disable_stdio_inheritance`), and has no call for
 * the rest.
 */
import { closeSync, readdirSync, readFileSync } from "node:fs";

const O_CLOEXEC = 0o2000000;

/** Call this before opening any descriptor that children should inherit. */
export function closeInheritedDescriptors(): void {
  for (const name of readdirSync("/proc/self/fd")) {
    const descriptor = Number(name);
    if (descriptor <= 2 || isKept(descriptor)) continue;
    closeSync(descriptor);
  }
}

function isKept(descriptor: number): boolean {
  try {
    const info = readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8");
    const flags = Number.parseInt(/^flags:\s*([0-7]+)$/m.exec(info)?.[1] ?? "", 8);
    return Number.isNaN(flags) || (flags & O_CLOEXEC) !== 0;
  } catch {
    // This was the descriptor that read the list.
    return true;
  }
}
