/** What happened in a step, for the views' streams. A notice holds all that its reader needs. */

import type { Owned } from "../../core/rights.ts";
import type { Definition, Deployment, InstanceRow, PastDeployment, Task } from "./rows.ts";

/** An event of a view's own, which the core only passes on. */
export interface Remark {
  readonly event: string;
  readonly fields: Readonly<Record<string, unknown>>;
  /** The service that it is about. Only those who may see that service get the notice. */
  readonly serviceId?: string;
}

/** `instance` still has its site and its launch, even if the last task has just ended. */
interface AboutTask {
  readonly definition: Definition;
  readonly instance: InstanceRow;
  readonly task: Task;
  readonly host: string | undefined;
}

export type NoticeBody =
  /** `definition` is the newest of `remark.serviceId`. */
  | {
      readonly type: "REMARK";
      readonly remark: Remark;
      readonly definition?: Definition;
    }
  | {
      readonly type: "DEFINITION_CHANGED";
      readonly id: string;
      readonly before: Definition | undefined;
      readonly after: Definition | undefined;
    }
  /** What the service waits for may have changed. */
  | { readonly type: "WAIT_CHANGED"; readonly id: string }
  /** The service was deleted, and its last task has ended. */
  | { readonly type: "SERVICE_TERMINATED"; readonly definition: Definition }
  | {
      readonly type: "DEPLOYMENT_STARTED" | "STEP_STARTED" | "STEP_DONE" | "DEPLOYMENT_PAUSED";
      readonly deployment: Deployment;
    }
  | { readonly type: "DEPLOYMENT_ENDED"; readonly deployment: PastDeployment }
  /** TASK_CHANGED: its `shownState` is new, as at a launch or when it begins to drain. */
  | ({ readonly type: "TASK_CHANGED" | "TASK_READY" | "KILLED_UNHEALTHY" } & AboutTask)
  /** `check` indexes `task.health`. */
  | ({
      readonly type: "HEALTH_CHANGED" | "HEALTH_CHECK_FAILED";
      readonly check: number;
    } & AboutTask)
  | {
      readonly type: "UNKNOWN_TASK_ENDED";
      readonly serviceId: string;
      readonly instanceId: string;
      readonly state: Task["state"];
    }
  | { readonly type: "SUBSCRIBED"; readonly frameworkId: string; readonly isResumed: boolean }
  | { readonly type: "DISCONNECTED" }
  | {
      readonly type: "MESSAGE";
      readonly agentId: string;
      readonly executorId: string;
      readonly data: Uint8Array;
    };

/** A caller gets the notice if it may see all `scopes`. */
export type Notice = NoticeBody & { readonly scopes: readonly Owned[]; readonly atMs: number };
