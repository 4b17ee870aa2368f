/** What a client checks and asks before it carries out a plan of changes to services. */

import type { ChangeParameters, Plan } from "../protocol/services/answers.ts";
import { lastOf } from "../std/readable.ts";
import { SchedulerError } from "./error.ts";
import type { OperationQuestion } from "./operation.ts";

const NAMED_MAX = 10;

/** The cluster would reject this plan. `option` is what would override that. */
export class RejectedPlanError extends SchedulerError {
  readonly plan: Plan;
  readonly option: "anyway" | "force";
  /** The message without its advice. */
  readonly reason: string;

  constructor(plan: Plan, option: "anyway" | "force", because: string) {
    const reason = `this change would be rejected because ${because}`;
    super("REFUSED", `${reason}; to override that, pass '${option}'`);
    this.plan = plan;
    this.option = option;
    this.reason = reason;
  }
}

export function requireAccepted(plan: Plan, { force, anyway }: ChangeParameters): void {
  const unfit = plan.services.find(({ misfit }) => misfit?.impossible);
  if (unfit && !anyway)
    throw new RejectedPlanError(plan, "anyway", `${unfit.id} cannot run on this cluster`);
  if (!force && plan.locked_by.length > 0)
    throw new RejectedPlanError(plan, "force", `deployment ${plan.locked_by[0]} is in progress`);
}

/** Undefined if the plan deletes no service. */
export function deletionQuestion({ services }: Plan): OperationQuestion | undefined {
  const deleted = services.filter(({ action }) => action === "delete");
  if (deleted.length === 0) return undefined;
  const ids = lastOf(
    deleted.map(({ id }) => id),
    NAMED_MAX,
  );
  if (!deleted.some((service) => service.destroys_data))
    return { text: `Delete ${ids}?`, affectsOthers: false };
  return {
    text: `Delete ${ids}, and permanently destroy the persistent volumes?`,
    affectsOthers: false,
    risk: `deleting ${ids} would destroy persistent volumes; keep the services in the file`,
  };
}
