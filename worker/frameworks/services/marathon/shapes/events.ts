/** Translates the core's notices into Marathon's events. */

import { isPod } from "../../../../protocol/services/run-spec.ts";
import { encodeBase64 } from "../../../../protocol/wire/base64.ts";
import { unreachable } from "../../../../std/assert.ts";
import type { Notice } from "../../core/notices.ts";
import type { Definition, Deployment, PastDeployment } from "../../core/rows.ts";
import { changeKind } from "../../model/difference.ts";
import { ROOT } from "../../model/ids.ts";
import { CONDITIONS } from "./condition.ts";
import { definitionJson, healthChecksJson } from "./definition.ts";
import { planJson, stepJson } from "./deployment.ts";
import { type MarathonEvent, taskEvents } from "./task-events.ts";

/** The request behind a step's notices. */
interface Origin {
  readonly request: { readonly clientIp: unknown; readonly uri: unknown };
  readonly groupId: unknown;
  /** The services for which the request sends an event itself. Undefined unless it came by /v2. */
  readonly announced: ReadonlySet<string | undefined> | undefined;
  readonly master: string;
}

export function originOf(notices: readonly Notice[], master: string): Origin {
  const remarks = notices.flatMap((notice) => (notice.type === "REMARK" ? notice.remark : []));
  const change = remarks.find(({ event }) => event === "group_change_success");
  const { clientIp = "", uri = "/services", groupId = ROOT } = change?.fields ?? {};
  const announced = change && new Set(remarks.map(({ serviceId }) => serviceId));
  return { request: { clientIp, uri }, groupId, announced, master };
}

export function eventsOf(notice: Notice, origin: Origin): readonly MarathonEvent[] {
  if ("task" in notice) return taskEvents(notice);
  const { groupId, master } = origin;
  switch (notice.type) {
    case "REMARK":
      return remarkEvents(notice);
    case "DEFINITION_CHANGED":
      return [...definitionEvents(notice, origin), ...healthCheckEvents(notice)];
    case "SERVICE_TERMINATED":
      return [["app_terminated_event", { appId: notice.definition.id }]];
    case "DEPLOYMENT_STARTED":
      return [["group_change_success", { groupId, version: notice.deployment.version }]];
    case "STEP_STARTED":
      return [["deployment_info", stepFields(notice.deployment)]];
    case "STEP_DONE":
      return [["deployment_step_success", stepFields(notice.deployment)]];
    case "DEPLOYMENT_ENDED":
      return endEvents(notice.deployment);
    case "UNKNOWN_TASK_ENDED": {
      const { instanceId, serviceId: runSpecId } = notice;
      const condition = CONDITIONS[notice.state];
      return [["unknown_instance_terminated_event", { instanceId, runSpecId, condition }]];
    }
    case "SUBSCRIBED":
      if (notice.isResumed) return [["scheduler_reregistered_event", { master }]];
      return [["scheduler_registered_event", { frameworkId: notice.frameworkId, master }]];
    case "DISCONNECTED":
      return [["scheduler_disconnected_event", {}]];
    case "MESSAGE": {
      const { agentId: slaveId, executorId, data } = notice;
      return [["framework_message_event", { slaveId, executorId, message: encodeBase64(data) }]];
    }
    case "DEPLOYMENT_PAUSED":
    case "WAIT_CHANGED":
      return [];
    default:
      return unreachable(notice);
  }
}

type NoticeOf<Type> = Extract<Notice, { type: Type }>;

function remarkEvents({ remark, definition }: NoticeOf<"REMARK">): readonly MarathonEvent[] {
  const { event, fields } = remark;
  // This event needs the version, so it goes out with the start of the deployment.
  if (event === "group_change_success") return [];
  if (event === "api_post_event" && definition) return [postEvent(definition, fields)];
  return [[event, fields]];
}

/** Load balancers read labels. A change that starts and stops no task must wake them too. */
function definitionEvents(
  { id, before, after }: NoticeOf<"DEFINITION_CHANGED">,
  { request, announced }: Origin,
): readonly MarathonEvent[] {
  if (announced?.has(id)) return [];
  if (after === undefined)
    return before && isPod(before.spec) ? [["pod_deleted_event", request]] : [];
  if (announced && !(before && changeKind(before.spec, after.spec) === "IN_PLACE")) return [];
  if (isPod(after.spec)) return [[before ? "pod_updated_event" : "pod_created_event", request]];
  return [postEvent(after, request)];
}

function postEvent(definition: Definition, request: object): MarathonEvent {
  return ["api_post_event", { ...request, appDefinition: definitionJson(definition) }];
}

function* healthCheckEvents(notice: NoticeOf<"DEFINITION_CHANGED">): Iterable<MarathonEvent> {
  const { id: appId, before, after } = notice;
  if (before?.revision === after?.revision) return;
  if (before && healthChecksJson(before).length > 0) yield ["remove_health_check_event", { appId }];
  for (const healthCheck of after ? healthChecksJson(after) : [])
    yield ["add_health_check_event", { appId, version: after?.version, healthCheck }];
}

function endEvents(deployment: PastDeployment): readonly MarathonEvent[] {
  const { id, outcome, reason } = deployment;
  const plan = planJson(deployment);
  if (outcome === "SUCCEEDED") return [["deployment_success", { id, plan }]];
  return [
    ["deployment_step_failure", stepFields(deployment)],
    ["deployment_failed", { id, plan, reason }],
  ];
}

function stepFields(deployment: Deployment) {
  const currentStep = stepJson(deployment.steps[deployment.step] ?? []);
  return { plan: planJson(deployment), currentStep };
}
