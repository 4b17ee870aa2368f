/** Reads the scheduler API's calls and events from their bytes, as far as faults need them. */
import { BATCH_TYPE } from "../../../worker/protocol/call-batch.ts";
import type { MessageName, Messages } from "../../../worker/protocol/descriptors.ts";
import { ANSWER_BYTES, ANSWER_JSON } from "../../../worker/protocol/limits.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type * as wire from "../../../worker/protocol/v1/scheduler.ts";
import { decodeJsonWithin } from "../../../worker/protocol/wire/json.ts";
import { decodeProtobufWithin } from "../../../worker/protocol/wire/protobuf.ts";
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";

/** A call from a scheduler to the master, such as ACCEPT, KILL or SUBSCRIBE. */
export type CallName = Exclude<wire.CallType, "UNKNOWN">;
/** An event from the master to a scheduler, such as OFFERS or UPDATE. */
export type EventName = Exclude<wire.EventType, "UNKNOWN">;

export interface Message {
  /** START is not a message, but the start of a task, which faults select in the same way. */
  readonly name: CallName | EventName | "START";
  readonly isCall: boolean;
  /** The IDs of the tasks that it is about. */
  readonly tasks: readonly string[];
  /** The state that an UPDATE reports, or that an ACKNOWLEDGE confirms. */
  readonly state?: mesos.TaskState | undefined;
}

export interface EncodedCall extends Message {
  readonly body: Uint8Array;
}

const utf8 = new TextDecoder();

export class MessageReader {
  /** An ACKNOWLEDGE names its update only by this UUID. */
  readonly #stateOfUpdate = new Map<string, mesos.TaskState>();

  /** Leaves out what it cannot decode, which is for the master to reject. */
  calls(headers: Headers, body: Uint8Array): EncodedCall[] {
    const isBatch = headers.get("Content-Type") === BATCH_TYPE;
    const type = headers.get(isBatch ? "Message-Content-Type" : "Content-Type");
    const records = isBatch ? new RecordDecoder(ANSWER_BYTES).push(body).records : [body];
    return records.flatMap((record) => {
      const call = decode("mesos.v1.scheduler.Call", record, type);
      if (call?.type === undefined || call.type === "UNKNOWN") return [];
      const state = call.acknowledge && this.#stateOfUpdate.get(call.acknowledge.uuid.join());
      return [{ name: call.type, isCall: true, tasks: tasksOf(call), state, body: record }];
    });
  }

  event(headers: Headers, record: Uint8Array): Message | undefined {
    const type = headers.get("Message-Content-Type") ?? headers.get("Content-Type");
    const event = decode("mesos.v1.scheduler.Event", record, type);
    if (event?.type === undefined || event.type === "UNKNOWN") return undefined;
    const status = event.update?.status;
    if (status?.uuid !== undefined) this.#stateOfUpdate.set(status.uuid.join(), status.state);
    const tasks = status === undefined ? [] : [status.task_id.value];
    return { name: event.type, isCall: false, tasks, state: status?.state };
  }
}

function decode<N extends MessageName>(
  name: N,
  bytes: Uint8Array,
  contentType: string | null,
): Messages[N] | undefined {
  const decoded = contentType?.startsWith("application/x-protobuf")
    ? decodeProtobufWithin(name, bytes, ANSWER_JSON)
    : decodeJsonWithin(name, utf8.decode(bytes), ANSWER_JSON);
  return decoded.ok ? decoded.value : undefined;
}

function tasksOf({ accept, kill, acknowledge, reconcile }: wire.Call): string[] {
  const launched = (accept?.operations ?? []).flatMap(({ launch, launch_group }) => [
    ...(launch?.task_infos ?? []),
    ...(launch_group?.task_group.tasks ?? []),
  ]);
  const named = [...launched, ...(reconcile?.tasks ?? []), kill, acknowledge];
  return [...new Set(named.flatMap((it) => (it === undefined ? [] : [it.task_id.value])))];
}
