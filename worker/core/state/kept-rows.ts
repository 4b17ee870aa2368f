/** The rows of kept resources (docs/internals/claims.md#kept-resources). */

import type { AgentId, ExecutorId, FrameworkId, OfferId, TaskId } from "../../protocol/ids.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";

/** A framework's request to go on keeping resources for the claim with this id. */
export interface KeepRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly id: string;
  readonly role: string;
  /** The most to keep, in thousandths. Empty: all that the tasks have left. */
  readonly resources: Quantities;
}

/** What one task has left on its agent, or what an agent that enters service sets aside. */
export interface KeptRow extends Row {
  readonly frameworkId: FrameworkId;
  /** The claim need not exist yet. */
  readonly claimId: string;
  readonly role: string;
  readonly agentId: AgentId;
  /** Of the task, or of the entry in `every_agent`. They decide who may see the row. */
  readonly author?: string;
  readonly user?: string;
  readonly taskId?: TaskId;
  /** Its resources are added when it exits. */
  readonly executorId?: ExecutorId;
  readonly createdMs: number;
  readonly wanted: Resources;
  /**
   * The part of `wanted` that is set aside, and counts toward the role's share and quota. It is all
   * of it, unless it is offered or the agent is out of service.
   */
  readonly resources: Resources;
  /** What it keeps of its role's quota instead, while its agent is out of service or gone. */
  readonly quota?: Quantities;
  readonly offerId?: OfferId;
  readonly stage: KeptStage;
  readonly dueMs?: number;
}

/** Before REQUESTED, the framework has had no chance to ask for the resources. */
export type KeptStage =
  /** The agent has entered service, and the framework has yet to answer its first offer. */
  | { readonly state: "INVITING" }
  /** The framework has yet to acknowledge the end of the task. */
  | { readonly state: "UNACKNOWLEDGED" }
  /** It has until `endsMs` to ask. If it knows of the end, its next REQUEST is its answer. */
  | { readonly state: "GRACE"; readonly endsMs: number; readonly isKnown: boolean }
  /** It lasts as long as its `KeepRow` covers it. */
  | { readonly state: "REQUESTED" };
