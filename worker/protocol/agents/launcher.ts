/**
 * How a gang's member asks its agent for the launcher: its task has a SECRET volume at
 * `LAUNCHER_PATH`, with a `LauncherPlan` as JSON. Readers of the task never see a secret's value.
 */

export const LAUNCHER_PATH = ".rimrock/launcher.json";

export interface LauncherMember {
  /** An IP address. */
  readonly address: string;
  readonly port: number;
  /** Its agent's, or a created machine's IP address. Earlier releases leave it out. */
  readonly hostname?: string;
  /** How many processes MPI starts there. */
  readonly slots: number;
}

export interface LauncherPlan {
  /** The same for all members of one attempt. */
  readonly secret: string;
  readonly index: number;
  /** This member's listener. */
  readonly address: string;
  readonly port: number;
  /** All members, by index. Only member 0 has them, so a gang's plans grow linearly. */
  readonly members?: readonly LauncherMember[];
}
