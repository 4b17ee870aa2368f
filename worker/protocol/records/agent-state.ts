/** An agent's state as people read it. */

/** Scalar: the percentage that the work directory's disk has reached. Absent while it has room. */
export const DISK_PRESSURE_ATTRIBUTE = "disk.pressure";

/** The `obstacle` of an agent that has no connection, and is not yet marked unreachable. */
export const LOST_CONNECTION = "it has lost its connection to the master";

/** In lowercase. The API's OBSTRUCTED stands for two things. */
export function agentStateWord({
  state,
  obstacle,
  off,
}: {
  readonly state: string;
  readonly obstacle?: string;
  readonly off?: boolean;
}): string {
  if (off) return "off";
  if (state !== "OBSTRUCTED") return state.toLowerCase();
  return obstacle === LOST_CONNECTION ? "disconnected" : "unready";
}
