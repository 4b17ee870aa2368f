/** What views ask of the core, and its answers. The core authorizes every command. */

import type { TrafficReport } from "../../../protocol/link/traffic.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { RenamePlan } from "../../../protocol/services/volume-rename.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import type { Result } from "../../../std/result.ts";
import type { TreeChange } from "../model/tree.ts";
import type { CommandError } from "./errors.ts";
import type { Remark } from "./notices.ts";
import type { BackupTaskRow, BackupWork } from "./rows/backups.ts";
import type { OrphanedTaskRow, StandaloneRow } from "./rows/volumes.ts";
import type { Deployment, InstanceRow, KeyedReport } from "./rows.ts";

export interface ChangeRequest {
  readonly change: TreeChange;
  /** Ends the deployments that lock any of these services. */
  readonly force: boolean;
  /** Ends a failing deployment that the change corrects, even without `force`. */
  readonly replacesFailing?: boolean;
  /** Services among `change.specs` that replace their instances even if nothing differs. */
  readonly restart?: readonly string[];
  /** The instances that a scale-down in `change` stops. */
  readonly kill?: readonly string[];
  /** It returns to an old version: no canaries, and no instance stops before its successor runs. */
  readonly isRollBack?: boolean;
  /** The services that it removes keep their volumes. */
  readonly keepsVolumes?: boolean;
  /** It only sets a count, so it repeats no failed step even if the count stays the same. */
  readonly isScaling?: boolean;
  /** Also destroys the shared volumes that its removals leave unused. */
  readonly destroysShared?: boolean;
  /** Makes no deployment if there is no step. */
  readonly isSilent?: boolean;
}

export type Command =
  /** `remarks` become notices if the change is accepted, before any other notice. */
  | ({ readonly type: "CHANGE"; readonly remarks?: readonly Remark[] } & ChangeRequest)
  /** A rollback removes the services that the deployment created; older volumes always stay. */
  | {
      readonly type: "CANCEL";
      readonly deploymentId: string;
      readonly rollBack: boolean;
      readonly keepsVolumes?: boolean;
    }
  /** Lets an update go on beyond its canaries. */
  | { readonly type: "PROMOTE"; readonly deploymentId: string }
  /**
   * Takes the ids of instances and strays, and skips unknown ones. `wipe` also gives up volumes,
   * and frees a member from its dead machine. With `keepsVolumes` it only detaches them.
   */
  | {
      readonly type: "KILL";
      readonly instanceIds: readonly string[];
      readonly wipe: boolean;
      readonly keepsVolumes?: boolean;
    }
  /** Creates one instance's volumes on an agent, empty and detached. */
  | {
      readonly type: "CREATE_VOLUMES";
      readonly serviceId: string;
      readonly agentId: string;
      readonly hostname: string;
      readonly member?: number;
      /** A move or restore will fill them. */
      readonly isForFilling?: boolean;
    }
  /** `key` is the id of their stray row. A service with several instances needs `replacedId`. */
  | {
      readonly type: "ATTACH_VOLUMES";
      readonly key: string;
      readonly replacedId?: string;
      /** Only stops the writers of the volumes that would be replaced, or keeps them stopped. */
      readonly onlyPauses?: boolean;
      /** For a rename: what becomes of the volume with the old name. */
      readonly source?: "delete" | "keep";
      /** They were filled with all the data of the volumes that they replace. */
      readonly isMove?: boolean;
    }
  /** Requests the copy that gets the files of `source`, or of its `folder`, under a new name. */
  | {
      readonly type: "START_RENAME";
      readonly source: Volume;
      readonly folder?: string;
      readonly toFolder?: string;
      readonly name: string;
      readonly target: { readonly kind: "GROUP" | "SERVICE"; readonly id: string };
      readonly role?: string;
      readonly replacedId?: string;
      readonly isPlan?: boolean;
      /** The agent has removed what the rename took from the source. */
      readonly isUnlinked?: boolean;
    }
  | { readonly type: "PUSH_DEMAND"; readonly serviceId: string; readonly demand: number }
  /** `agentId` is the caller's. */
  | { readonly type: "REPORT_PEER"; readonly agentId: string; readonly report: KeyedReport }
  | { readonly type: "REPORT_TRAFFIC"; readonly agentId: string; readonly report: TrafficReport }
  | { readonly type: "START_BACKUP_TASK"; readonly work: BackupWork }
  | { readonly type: "START_ONE_OFF"; readonly serviceId: string; readonly spec: RunSpec }
  /** `id` is a group's or a service's. */
  | { readonly type: "TRANSFER"; readonly id: string; readonly owner: string }
  /** Also ends a crash-loop stop. */
  | { readonly type: "RESET_DELAY"; readonly serviceId: string }
  | { readonly type: "REMARK"; readonly remark: Remark };

export interface Accepted {
  readonly backupTask?: BackupTaskRow;
  /** The deployment that a CHANGE or a roll-back started. It may have ended already. */
  readonly deployment?: Deployment;
  /** The instances that a KILL found, as they were before it. */
  readonly killed?: readonly InstanceRow[];
  /** The ids of the rows whose volumes were created, attached or paused. */
  readonly volumeKeys?: readonly string[];
  /** For a rename: see `RenamePlan`. */
  readonly renaming?: Pick<RenamePlan, "stops" | "resumes" | "progress" | "has_siblings"> & {
    readonly replacedKey: string | undefined;
    readonly apartKeys: readonly string[];
  };
  readonly killedStrays?: readonly (StandaloneRow | OrphanedTaskRow)[] | undefined;
}

export type Reply = Result<Accepted, CommandError>;
