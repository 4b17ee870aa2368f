/**
 * The checks of scheduler and operator calls that need no state. The rules follow Mesos'
 * `src/master/validation.cpp`; the limits are ours.
 */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import * as limits from "../protocol/limits.ts";
import type * as master from "../protocol/v1/master.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import { encodeJson } from "../protocol/wire/json.ts";
import { parseJson } from "../protocol/wire/json-text.ts";
import { utf8Length } from "../protocol/wire/utf8.ts";
import { nearest } from "../std/nearest.ts";
import { roughLength } from "../std/rough-length.ts";
import type { ErrorAnswer } from "./answer.ts";
import { checkNeeds, firstError } from "./call.ts";
import type { Identity } from "./identity.ts";
import { masterCalls, schedulerCalls } from "./master-calls.ts";
import { decodeText, type Posted } from "./request.ts";
import { invalid } from "./request-errors.ts";

/** Undefined if the check passed. */
type Problem = ErrorAnswer | undefined;

/**
 * How many bytes of our JSON one byte of a body can become: `{"value":""}` gains its defaults, and
 * two bytes of protobuf can be an enum's name or an escaped control character.
 */
const JSON_GROWTH = { "application/json": 8, "application/x-protobuf": 32 };

export function validateOperatorCall(posted: Posted<master.Call>): Problem {
  const { message: call } = posted;
  if (call.type === undefined) return typeError(posted, masterCalls);
  return checkNeeds(call, masterCalls[call.type]);
}

export function validateSchedulerCall(posted: Posted<scheduler.Call>, caller: Identity): Problem {
  const { message: call, body, encoding } = posted;
  if (call.type === undefined) return typeError(posted, schedulerCalls);
  const missing = checkNeeds(call, schedulerCalls[call.type]);
  if (call.type === "SUBSCRIBE") return missing ?? validateSubscribe(call, caller);
  if (call.framework_id === undefined) return invalid.FIELD_MISSING("framework_id");
  const jsonBytesMax = body.length * JSON_GROWTH[encoding];
  return missing ?? validateFields(call) ?? validateBounds(call, jsonBytesMax);
}

/** Decoding drops an unknown `type`, as in Mesos, so look at the text to suggest a name. */
function typeError({ body, encoding }: Posted<unknown>, calls: object): ErrorAnswer {
  const text = encoding === "application/json" ? decodeText(body) : undefined;
  const parsed = text?.ok ? parseJson(text.value, limits.REQUEST_JSON) : undefined;
  const type: unknown = parsed?.ok && Reflect.get(Object(parsed.value), "type");
  if (typeof type !== "string") return invalid.FIELD_MISSING("type");
  return invalid.CALL_UNKNOWN(type, nearest(type, Object.keys(calls)));
}

function validateSubscribe({ framework_id, subscribe }: scheduler.Call, caller: Identity): Problem {
  const { id, principal: named } = subscribe?.framework_info ?? {};
  // An empty id counts as none, as in Mesos.
  if ((framework_id?.value ?? "") !== (id?.value ?? "")) {
    return invalid.IDS_DIFFER("subscribe.framework_info.id");
  }
  if (caller.value !== undefined && named !== undefined && named !== caller.value) {
    return invalid.PRINCIPALS_DIFFER({ named, caller: caller.value });
  }
  return subscribe && validateFramework("subscribe", subscribe);
}

/** Bounds what SUBSCRIBE and UPDATE_FRAMEWORK store in the framework's row. */
function validateFramework(field: string, part: scheduler.CallUpdateFramework): Problem {
  return (
    checkBytes("mesos.v1.FrameworkInfo", part.framework_info, {
      field: `${field}.framework_info`,
      limit: limits.FRAMEWORK_INFO_BYTES,
    }) ??
    checkBytes("mesos.v1.scheduler.OfferConstraints", part.offer_constraints ?? {}, {
      field: `${field}.offer_constraints`,
      limit: limits.OFFER_CONSTRAINTS_BYTES,
    })
  );
}

function validateFields(call: scheduler.Call): Problem {
  if (call.type === "ACKNOWLEDGE") return checkUuid("acknowledge.uuid", call.acknowledge?.uuid);
  if (call.type === "ACKNOWLEDGE_OPERATION_STATUS") {
    const { uuid, agent_id } = call.acknowledge_operation_status ?? {};
    const problem = checkUuid("acknowledge_operation_status.uuid", uuid);
    if (problem !== undefined || agent_id !== undefined) return problem;
    return invalid.FIELD_MISSING("acknowledge_operation_status.agent_id");
  }
  if (call.type !== "UPDATE_FRAMEWORK" || call.update_framework === undefined) return undefined;
  if (call.update_framework.framework_info.id?.value !== call.framework_id?.value) {
    return invalid.IDS_DIFFER("update_framework.framework_info.id");
  }
  return validateFramework("update_framework", call.update_framework);
}

function validateBounds(call: scheduler.Call, jsonBytesMax: number): Problem {
  const { OFFERS_PER_CALL, TASKS_PER_RECONCILE, MESSAGE_BYTES } = limits;
  const accepted = call.accept_inverse_offers?.inverse_offer_ids;
  const declined = call.decline_inverse_offers?.inverse_offer_ids;
  const operations = call.reconcile_operations?.operations;
  const messageBytes = call.message?.data.length ?? 0;
  return (
    (call.accept && validateAccept(call.accept, jsonBytesMax)) ??
    checkCount("decline.offer_ids", call.decline?.offer_ids, OFFERS_PER_CALL) ??
    checkCount("accept_inverse_offers.inverse_offer_ids", accepted, OFFERS_PER_CALL) ??
    checkCount("decline_inverse_offers.inverse_offer_ids", declined, OFFERS_PER_CALL) ??
    checkCount("reconcile.tasks", call.reconcile?.tasks, TASKS_PER_RECONCILE) ??
    checkCount("reconcile_operations.operations", operations, TASKS_PER_RECONCILE) ??
    (messageBytes > MESSAGE_BYTES ? invalid.TOO_LONG("message.data", MESSAGE_BYTES) : undefined)
  );
}

function validateAccept(accept: scheduler.CallAccept, jsonBytesMax: number): Problem {
  const operations = accept.operations ?? [];
  // Both fields count, whatever the operation's type.
  const tasks = operations.flatMap(({ launch, launch_group }) => [
    ...(launch?.task_infos ?? []),
    ...(launch_group?.task_group.tasks ?? []),
  ]);
  const problem =
    checkCount("accept.offer_ids", accept.offer_ids, limits.OFFERS_PER_CALL) ??
    checkCount("accept.operations", operations, limits.OPERATIONS_PER_CALL) ??
    checkCount("accept.operations.launch.task_infos", tasks, limits.TASKS_PER_CALL);
  // No part can be longer than the whole call.
  if (problem !== undefined || jsonBytesMax <= limits.OPERATION_BYTES) return problem;
  return firstError(tasks, validateTask) ?? firstError(operations, validateOperation);
}

function validateTask(task: mesos.TaskInfo): Problem {
  const field = `task_info '${task.task_id.value.slice(0, limits.QUOTED_LENGTH)}'`;
  return checkBytes("mesos.v1.TaskInfo", task, { field, limit: limits.TASK_INFO_BYTES });
}

/** Bounds what the master stores of an operation besides its tasks. */
function validateOperation({ launch, launch_group, ...rest }: mesos.OfferOperation): Problem {
  const field = `accept.operations, ${rest.type ?? "UNKNOWN"}`;
  return (
    checkBytes("mesos.v1.Offer.Operation", rest, { field, limit: limits.OPERATION_BYTES }) ??
    firstError(launch?.task_infos, (task) => checkExecutor("launch.task_infos", task.executor)) ??
    checkExecutor("launch_group", launch_group?.executor)
  );
}

function checkExecutor(parent: string, info: mesos.ExecutorInfo | undefined): Problem {
  if (info === undefined) return undefined;
  const field = `accept.operations.${parent}.executor`;
  return checkBytes("mesos.v1.ExecutorInfo", info, { field, limit: limits.EXECUTOR_INFO_BYTES });
}

function checkUuid(field: string, uuid: Uint8Array | undefined): Problem {
  const bytes = uuid?.length ?? 0;
  return bytes === limits.UUID_BYTES ? undefined : invalid.UUID_MALFORMED(field, bytes);
}

function checkCount(field: string, list: readonly unknown[] | undefined, limit: number): Problem {
  const count = list?.length ?? 0;
  return count > limit ? invalid.TOO_MANY(field, { count, limit }) : undefined;
}

/** Bounds the message as JSON, in bytes of UTF-8. */
export function checkBytes<N extends MessageName>(
  name: N,
  message: Messages[N] & object,
  { field, limit }: { readonly field: string; readonly limit: number },
): Problem {
  const text = encodeJson(name, message);
  // A UTF-16 code unit takes at most three bytes of UTF-8.
  if (text.length <= limit / 3 || utf8Length(text) <= limit) return undefined;
  return invalid.TOO_LONG(field, limit, largestPart(message));
}

/**
 * The path of the innermost part that holds more than half of the message, such as
 * `labels.labels[3].value`, so that the client knows what to shorten. Empty if there is none.
 */
function largestPart(message: object): string {
  const half = roughLength(message) / 2;
  let path = "";
  for (let part: unknown = message; typeof part === "object" && part !== null;) {
    if (part instanceof Uint8Array) break;
    const large = Object.entries(part).find(([, value]) => roughLength(value) > half);
    if (large === undefined) break;
    const [name, value] = large;
    path += Array.isArray(part) ? `[${name}]` : `${path === "" ? "" : "."}${name}`;
    part = value;
  }
  return path;
}
