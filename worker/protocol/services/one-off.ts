/**
 * A one-off task runs a command with a service's definition, attached to a client. Its agent starts
 * the command only once a client has attached to its output, and ends it when that client leaves.
 */

import type { Misfit } from "./answers.ts";

/** The label of such a task. Its value is `pipes`, or the size of a terminal, such as `24x80`. */
export const ATTACHED_LABEL = "rimrock.attached";
/** A Docker label: how many of a definition's `args` belong to its entrypoint, not its command. */
export const ENTRYPOINT_ARGUMENTS = "rimrock.entrypoint-arguments=";
/** A one-off task that finds no room in this time is dropped, not counting its victims' notice. */
export const ONE_OFF_WAIT_MS = 60_000;

/** What differs from the service. */
export interface OneOffRequest {
  /** The arguments for the image's entrypoint. Default: the service's command. */
  readonly command?: readonly string[] | undefined;
  /** Replaces the entrypoint, and drops the service's command. */
  readonly entrypoint?: readonly string[] | undefined;
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly user?: string | undefined;
  readonly workdir?: string | undefined;
  /** Replaces the image, and drops the service's entrypoint and command. */
  readonly image?: string | undefined;
  /** Gives the command a terminal of this size. */
  readonly terminal?: { readonly rows: number; readonly columns: number } | undefined;
}

export interface OneOff {
  /** The name of its task, which exists once it has an agent. */
  readonly task_name: string;
  /** The ID of its claim while it waits. Absent if the control plane is 0.3.0 or older. */
  readonly claim_id?: string | undefined;
  /** Why it has to wait for room. */
  readonly misfit?: Misfit | undefined;
}
