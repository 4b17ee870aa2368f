/** What services, groups and deployments count against the cluster's totals. */

import { Holdings, type Usage } from "../../../api/totals.ts";
import type { Group } from "../../../protocol/services/group.ts";
import { instancesOf, type RunSpec, tasksOf } from "../../../protocol/services/run-spec.ts";
import { memorySize } from "../../../std/memory-size.ts";
import { RoleTally } from "../../core/role-tally.ts";
import type { Follower } from "../../core/tables.ts";
import { ROOT } from "../model/ids.ts";
import { mostInstancesOf } from "../model/pool.ts";
import { isAssignable, servicePortsOf } from "../model/service-ports.ts";
import type { DeploymentRow, GroupRow, ServiceRow, VersionUsageRow } from "./rows.ts";

/** An `everyAgent` service counts as this many instances, or as one for each agent. */
export const EVERY_AGENT_INSTANCES = 100;
/** Sizes are rounded up to this, so that a new image tag passes even at the limit. */
const BLOCK_BYTES = 512;

export class ServiceUsage {
  readonly holdings = new Holdings();
  readonly roles = new RoleTally("serviceRoles");
  /** The tasks of one instance of each `everyAgent` service, by principal. */
  readonly #perAgent = new Holdings();
  #agents = EVERY_AGENT_INSTANCES;

  /** Call it before a check: `everyAgent` services grow with the cluster. */
  setAgentCount(count: number): void {
    const agents = Math.max(count, EVERY_AGENT_INSTANCES);
    for (const [holder, tasks] of this.#perAgent.tally("serviceTasks").entries())
      this.holdings.tally("serviceTasks").add(holder, tasks * (agents - this.#agents));
    this.#agents = agents;
  }

  ofSpec(spec: RunSpec): Usage {
    const instances = mostInstancesOf(spec) * (spec.rimrock.everyAgent ? this.#agents : 1);
    return {
      services: 1,
      serviceTasks: instances * tasksOf(spec).length,
      servicePorts: servicePortsOf(spec).filter(isAssignable).length,
      serviceBytes: Math.ceil(memorySize(spec) / BLOCK_BYTES) * BLOCK_BYTES,
    };
  }

  ofGroup({ id, dependencies }: Group): Usage {
    return { groups: id === ROOT ? 0 : 1, serviceBytes: memorySize([id, dependencies]) };
  }

  readonly followService = following<ServiceRow>(({ owner, spec }, sign) => {
    this.holdings.add(owner, this.ofSpec(spec), sign);
    this.roles.add(owner, spec.role, sign);
    if (spec.rimrock.everyAgent)
      this.#perAgent.add(owner, { serviceTasks: instancesOf(spec) * tasksOf(spec).length }, sign);
  });

  readonly followGroup = following<GroupRow>((group, sign) =>
    this.holdings.add(group.owner, this.ofGroup(group), sign),
  );

  readonly followVersions = following<VersionUsageRow>(({ owner, bytes }, sign) =>
    this.holdings.add(owner, { oldVersionBytes: bytes }, sign),
  );

  /** A deployment also remembers the ids of the groups that it has removed. */
  readonly followDeployment = following<DeploymentRow>(({ author, groupIds }, sign) => {
    this.holdings.add(author.value, { deployments: 1, serviceBytes: memorySize(groupIds) }, sign);
  });
}

function following<R>(count: (row: R, sign: 1 | -1) => void): Follower<R> {
  return (_, before, after) => {
    if (before) count(before, -1);
    if (after) count(after, 1);
  };
}
