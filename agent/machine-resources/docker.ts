/** Adds Docker to an agent whose operator has not named its containerizers. */

import { existsSync } from "node:fs";
import { checkDocker } from "../containerizer/docker/docker.ts";
import type { DockerOptions } from "../containerizer/docker/spec.ts";

/** Whether a usable daemon answers. Without one, recovery fails if tasks may be in Docker. */
export async function findDocker(
  options: DockerOptions,
  log: (line: string) => void,
): Promise<boolean> {
  if (!existsSync(options.socketPath)) return false;
  const checked = await checkDocker(options);
  if (!checked.ok) log(`Docker support is disabled: ${checked.error.why}`);
  return checked.ok;
}
