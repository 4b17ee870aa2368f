/** What views ask of the core, and its answers. The core authorizes every command. */

import type { Result } from "../../../std/result.ts";
import type { TreeChange } from "../model/tree.ts";
import type { CommandError } from "./errors.ts";
import type { Remark } from "./notices.ts";
import type { Deployment, InstanceRow } from "./rows.ts";

export interface ChangeRequest {
  readonly change: TreeChange;
  /** Ends the deployments that lock any of these services. */
  readonly force: boolean;
  /** Services among `change.specs` that replace their instances even if nothing differs. */
  readonly restart?: readonly string[] | undefined;
  /** The instances that a scale-down in `change` stops. */
  readonly kill?: readonly string[] | undefined;
  /** It returns to an old version: no canaries, and no instance stops before its successor runs. */
  readonly isRollBack?: boolean | undefined;
  /** Makes no deployment if there is no step. */
  readonly isSilent?: boolean | undefined;
}

export type Command =
  /** `remarks` become notices if the change is accepted, before any other notice. */
  | ({ readonly type: "CHANGE"; readonly remarks?: readonly Remark[] | undefined } & ChangeRequest)
  | { readonly type: "CANCEL"; readonly deploymentId: string; readonly rollBack: boolean }
  /** Lets an update go on beyond its canaries. */
  | { readonly type: "PROMOTE"; readonly deploymentId: string }
  /**
   * Takes the ids of instances and strays, and skips unknown ones. `wipe` also gives up volumes,
   * and frees a member from its dead machine.
   */
  | { readonly type: "KILL"; readonly instanceIds: readonly string[]; readonly wipe: boolean }
  /** Also ends a crash-loop stop. */
  | { readonly type: "RESET_DELAY"; readonly serviceId: string }
  | { readonly type: "REMARK"; readonly remark: Remark };

export interface Accepted {
  /** The deployment that a CHANGE or a roll-back started. It may have ended already. */
  readonly deployment?: Deployment | undefined;
  /** The instances that a KILL found, as they were before it. */
  readonly killed?: readonly InstanceRow[] | undefined;
}

export type Reply = Result<Accepted, CommandError>;
