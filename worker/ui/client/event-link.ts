/** The page of what an event concerns. */
import { jobOf } from "../../protocol/jobs/framework.ts";
import { claimRef } from "../../protocol/records/claims.ts";
import { concernsOf } from "../../protocol/records/event-filter.ts";
import type { ClusterEvent } from "../../protocol/records/events.ts";
import { runOf } from "../../protocol/runs/run-tasks.ts";
import { serviceOf } from "../../protocol/services/framework.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  pageLink,
  runLink,
  serviceLink,
  taskLink,
  teamLink,
  waitingLink,
} from "./links.ts";

export function eventLink(event: ClusterEvent): string {
  if ("task" in event && !event.preemption) return taskLink(event.task);
  if ("definition" in event) {
    const {
      type,
      definition: { id },
    } = event;
    if (type === "service.deleted") return pageLink("services");
    if (type === "job.deleted") return pageLink("jobs");
    if (type.startsWith("service.")) return serviceLink(id);
    return type.startsWith("job.") ? jobLink(id) : runLink(id);
  }
  if ("task" in event) {
    const { task } = event;
    const [service, job, run] = [serviceOf(task), jobOf(task), runOf(task)];
    if (service) return serviceLink(service);
    if (job) return jobLink(job.name);
    return run ? runLink(run) : frameworkLink(task.framework.id);
  }
  if ("claim" in event) return waitingLink(claimRef(event.claim));
  if ("role" in event) return teamLink(event.role);
  if ("hook" in event) return pageLink("events", { tab: "hooks" });
  if ("token" in event) return pageLink("tokens");
  if ("fleet" in event) return pageLink("fleets");
  if ("machine" in event) return pageLink("maintenance");
  const { agent, framework } = concernsOf(event);
  if (agent?.id) return agentLink(agent.id);
  return framework ? frameworkLink(framework.id) : pageLink("audit" in event ? "audit" : "");
}
