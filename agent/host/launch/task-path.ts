/** Lets tasks find the agent's own Node, which a version manager installs in a home directory. */

import { dirname } from "node:path";
import { DEFAULT_PATH } from "../../core/container-spec.ts";
import type { TaskDefaults } from "./container-specs.ts";

/**
 * Only for tasks that run as the agent's user: other users may not be able to read the directory,
 * or should not trust it. It comes last, so that it hides no program of the system.
 */
export function withNodeInPath(defaults: TaskDefaults, node: string): TaskDefaults {
  const folder = dirname(node);
  if (defaults.switchUser || DEFAULT_PATH.split(":").includes(folder)) return defaults;
  const environment = { PATH: `${DEFAULT_PATH}:${folder}`, ...defaults.environment };
  return { ...defaults, environment };
}
