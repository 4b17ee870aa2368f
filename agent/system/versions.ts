/** Compares the versions of the host's programs. */

import { BARE_ENVIRONMENT, captureProgram } from "./programs.ts";

/** Returns the version that the command prints, if it prints one that is older than `minimum`. */
export async function versionBelow(
  [file, ...argv]: readonly [string, ...string[]],
  minimum: string,
): Promise<string | undefined> {
  const { stdout } = await captureProgram(file, argv, { env: BARE_ENVIRONMENT, timeout: 30_000 });
  const [version] = /\d+(?:\.\d+)+/.exec(stdout) ?? [];
  const isOlder = version && version.localeCompare(minimum, "en", { numeric: true }) < 0;
  return isOlder ? version : undefined;
}
