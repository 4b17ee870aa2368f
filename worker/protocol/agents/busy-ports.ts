/** How an agent says that it did not start a task because another program has its ports. */

import { KNOWN } from "../known-messages.ts";
import type * as mesos from "../v1/mesos.ts";

const BUSY = "another program is using the host";
const PATTERN = new RegExp(`^${KNOWN.launchFailed}${BUSY} ports? ([\\d, ]+);`);

/** Continues `KNOWN.launchFailed`. */
export function busyPortsText(ports: readonly number[]): string {
  const named = `${ports.length === 1 ? "port" : "ports"} ${ports.join(", ")}`;
  return `${BUSY} ${named}; stop it, or leave the port out of the agent's --resources`;
}

/** Undefined if the task ended for any other reason. */
export function busyPortsOf({
  message = "",
}: Pick<mesos.TaskStatus, "message">): readonly number[] | undefined {
  return PATTERN.exec(message)?.[1]?.split(",").map(Number);
}
