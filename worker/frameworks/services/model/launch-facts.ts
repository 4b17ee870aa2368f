/** What the tasks of one launch are made of. */

import type { RestartPolicy } from "../../../protocol/rimrock/checks.ts";
import type { SharedVolume, VolumeRecord } from "../../../protocol/rimrock/sharing.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Placement } from "../../../sdk/placement/placer.ts";

export interface Launch {
  readonly spec: RunSpec;
  readonly version: string;
  readonly instanceId: string;
  readonly incarnation: number;
  readonly frameworkId: string;
  /** For `needsOf(spec)`. */
  readonly placement: Pick<Placement, "site" | "parts" | "volumes" | "limits">;
  /** Checks that go to the task's address also pass on loopback. */
  readonly allowsLoopback?: boolean;
  /** HTTP checks send a name from `rimrock.hosts`. */
  readonly checksHost?: boolean;
  /** An update launches it, so it may be a broken version that exits with status 0. */
  readonly isUpdating?: boolean;
  /** A fleet may move it to stop its machine. */
  readonly isMovable?: boolean;
  readonly restart?: RestartPolicy;
  readonly volumeRecords?: readonly VolumeRecord[];
  readonly sharedVolumes?: readonly SharedVolume[];
  /** Of the service's top-level group. */
  readonly enforceRole?: boolean;
  /** The variables with the addresses of its group's other services. */
  readonly addressVariables?: Readonly<Record<string, string>> | undefined;
  readonly member?:
    | {
        readonly index: number;
        readonly start: MemberStart;
        readonly replacedIp?: string;
        readonly members: readonly Member[];
      }
    | undefined;
}

export type MemberStart = "first" | "again" | "replacement";

/** Empty until the member has been placed. */
interface Member {
  readonly host?: string;
  readonly hostPorts?: readonly number[];
}

export function hostPortsOf({ placement }: Launch): number[] {
  return placement.parts.flatMap(({ ports }) => ports);
}
