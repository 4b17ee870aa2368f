/**
 * A container's input, as the bodies of ATTACH_CONTAINER_INPUT requests. Mesos uses one request
 * with an endless body; here each burst is a request, whose first record names the container.
 */
import type * as agent from "../../protocol/v1/agent.ts";
import { encodeProtobuf } from "../../protocol/wire/protobuf.ts";
import { encodeRecord } from "../../protocol/wire/record-io.ts";
import { type PlainIds, withWireIds } from "../plain-ids.ts";
import { Bursts, bodyOf } from "./bursts.ts";

type Part = agent.CallAttachContainerInput;

const PIECE_BYTES = 64 * 1024;

/** Ends early if `signal` aborts. If `input` throws, so does this, after the earlier parts. */
export async function* inputBursts(
  input: AsyncIterable<PlainIds<Part>>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array<ArrayBuffer>, void> {
  const bursts = new Bursts();
  const stop = (): void => bursts.end();
  let head: Uint8Array | undefined;
  const fill = async (): Promise<void> => {
    for await (const given of input) {
      const part = withWireIds("mesos.v1.agent.Call.AttachContainerInput", given);
      if (head === undefined) head = recordOf(part);
      else {
        for (const piece of piecesOf(part)) {
          await bursts.room();
          bursts.put(recordOf(piece));
        }
      }
      if (bursts.hasEnded) break;
    }
  };
  signal.addEventListener("abort", stop, { once: true });
  try {
    if (signal.aborted) return;
    fill().then(stop, (error) =>
      bursts.end(error instanceof Error ? error : new Error(String(error))),
    );
    let isFirst = true;
    for (let records = await bursts.take(); !signal.aborted; records = await bursts.take()) {
      // Even without input, the agent must check that the container exists.
      if (records.length === 0 && !isFirst) return;
      isFirst = false;
      yield bodyOf(head === undefined ? records : [head, ...records]);
    }
  } finally {
    stop();
    signal.removeEventListener("abort", stop);
  }
}

/** Splits long data. Drops heartbeats, because no connection has to stay open. */
function* piecesOf(part: Part): Generator<Part, void> {
  const { type, data, control } = part.process_io ?? {};
  if (type === "CONTROL" && control?.type === "HEARTBEAT") return;
  const bytes = data?.data;
  if (bytes === undefined || bytes.length === 0) yield part;
  else {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = { ...data, data: bytes.subarray(at, at + PIECE_BYTES) };
      yield { ...part, process_io: { ...part.process_io, data: piece } };
    }
  }
}

function recordOf(attach_container_input: Part): Uint8Array {
  const call = { type: "ATTACH_CONTAINER_INPUT", attach_container_input } as const;
  return encodeRecord(encodeProtobuf("mesos.v1.agent.Call", call));
}

export function dataPart(data: Uint8Array): agent.CallAttachContainerInput {
  return { type: "PROCESS_IO", process_io: { type: "DATA", data: { type: "STDIN", data } } };
}
