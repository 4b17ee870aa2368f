/** What a plan says about an operation that needs more room than the cluster has free. */

import { instancesOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";

export const ROOM_ADVICE =
  "To make room, add an agent, or let services preempt batch work (rimrock role preemptible --help).";

/** For a rolling update whose instances fit only after the old ones have stopped. */
export function stallText(spec: RunSpec, { isQuota } = { isQuota: false }): string {
  const cost =
    instancesOf(spec) === 1 ? "the service is down meanwhile" : "fewer instances serve meanwhile";
  return (
    "The rolling update would stall: there is no capacity to start a new instance before an old instance stops. " +
    `The old instances keep running, and it is rolled back after ${deadlineOf(spec)}. ${isQuota ? "" : `${ROOM_ADVICE} `}` +
    `With a lower upgradeStrategy.minimumHealthCapacity, new instances take the old ones' resources, but ${cost}.`
  );
}

/** For an update that stops instances whose successors do not fit. */
export function outageText(spec: RunSpec, instances: number): string {
  return (
    `The update stops old instances first, so up to ${formatCount(instances, "instance")} would be down ` +
    `until other work ends, or until the rollback after ${deadlineOf(spec)}. ${ROOM_ADVICE}`
  );
}

function deadlineOf({ rimrock }: RunSpec): string {
  return formatSpan(rimrock.deadlineSeconds * 1_000);
}
