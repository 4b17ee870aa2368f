/** What is stored about volumes, apart from the reservation in an instance's row. */

import type { Needs } from "../../../../sdk/placement/needs.ts";
import type { Row } from "../../../../std/table.ts";
import type { Author } from "../../../core/contract.ts";
import type { Owned } from "../../../core/rights.ts";

export interface VolumeSize {
  readonly path: string;
  readonly sizeMb: number;
}

interface StandaloneFields extends Row {
  /** The key of the volumes' reservation, or a task's id. */
  readonly id: string;
  readonly agentId: string;
  /** `*` for a task of an unknown service. */
  readonly role: string;
  readonly sinceMs: number;
  /** The rest is for volumes. */
  readonly hostname?: string | undefined;
  /** Of the service that they came from. A later service with its id may have another owner. */
  readonly owned?: Owned | undefined;
  /** Detached rows with the same key are attached together. */
  readonly batch?: string | undefined;
  /** A move or restore is filling them. The next attempt destroys them. */
  readonly isTemporary?: boolean | undefined;
  /** See `pause.ts`. `instanceId` is the instance that they will replace. */
  readonly pause?:
    | { readonly untilMs: number; readonly instanceId?: string | undefined }
    | undefined;
  /** They are yet to be created. `misfit` says why the agent's last offer did not fit. */
  readonly pending?:
    | { readonly needs: Needs; readonly author: Author; readonly misfit?: string | undefined }
    | undefined;
}

/** A task or volumes without their instance: detached on purpose, or found after a restore. */
export interface StrayRow extends StandaloneFields {
  readonly kind: "TASK" | "VOLUME";
  readonly serviceId: string;
  /** A row without `volumes` gets them from its agent's next offer. */
  readonly volumes?: readonly VolumeSize[] | undefined;
  /** The number of their instance's launches. */
  readonly incarnation?: number | undefined;
}

/** One copy of a volume that the services of a group and role mount by name. */
export interface SharedVolumeRow extends StandaloneFields {
  readonly kind: "SHARED";
  readonly groupId: string;
  readonly name: string;
  readonly sizeMb: number;
  /** Its group does not mount it. */
  readonly isDetached?: boolean | undefined;
}

/** What an agent has that belongs to no instance. */
export type StandaloneRow = StrayRow | SharedVolumeRow;
