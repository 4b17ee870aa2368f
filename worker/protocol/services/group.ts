/** A group: a folder of apps, pods and groups. */

import type { AppFile } from "./app.ts";
import type { PodFile } from "./pod.ts";

/** As stored. Its members are the ids below its own. */
export interface Group {
  readonly id: string;
  /** Absolute. Every app below the group depends on them. */
  readonly dependencies: readonly string[];
  /** Only at the top level: the services below take the group's name as their role. */
  readonly enforceRole: boolean;
}

/** As sent. A list that is given replaces what the group holds. */
export interface GroupFile {
  readonly id: string;
  readonly apps?: readonly AppFile[];
  readonly pods?: readonly PodFile[];
  readonly groups?: readonly GroupFile[];
  readonly dependencies?: readonly string[];
  readonly enforceRole?: boolean;
}
