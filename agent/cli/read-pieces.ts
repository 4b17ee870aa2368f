import { type AgentPlace, openFile } from "../../worker/sdk/agent-files.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { Operator } from "../../worker/sdk/operator.ts";

const PIECE_BYTES = 64 * 1024;
/** Each waits for the agent's next poll; one after the other a large file would take for ever. */
const AT_ONCE = 8;

export interface FilePiece {
  readonly data: Uint8Array;
  /** Bytes of the whole file, at the beginning. */
  readonly size: number;
}

interface Range {
  readonly from: number;
  readonly to: number;
}

/** `to` undefined: to the end that it has at the beginning; one that grows has no other. */
export async function* readPieces(
  operator: Operator,
  place: AgentPlace,
  { from, to }: { readonly from: number; readonly to?: number },
): AsyncGenerator<FilePiece, void> {
  const length = Math.min(PIECE_BYTES, (to ?? Infinity) - from);
  const first = await operator.readFile(place.agentId, { path: place.path, offset: from, length });
  yield first;
  const { size } = first;
  const end = Math.min(to ?? size, size);
  let at = from + first.data.length;
  while (at < end) {
    const before = at;
    for await (const data of rest(operator, place, { from: at, to: end })) {
      yield { data, size };
      at += data.length;
    }
    // Cut meanwhile: what would follow is not what it was.
    if (at === before) return;
  }
}

/** What comes before the stream breaks off or ends; nothing: there is no more. */
async function* rest(
  operator: Operator,
  place: AgentPlace,
  range: Range,
): AsyncGenerator<Uint8Array, void> {
  const stream = await openFile(operator, place, range);
  if (stream === undefined) return yield* inMessages(operator, place, range);
  let hasCome = false;
  try {
    for await (const data of stream) {
      hasCome = true;
      yield data;
    }
  } catch (error) {
    // A master or an agent that was restarted: it goes on from there, unless it does not.
    if (!hasCome || !SchedulerError.is(error) || !error.retryable) throw error;
  }
}

async function* inMessages(
  operator: Operator,
  { agentId, path }: AgentPlace,
  { from, to }: Range,
): AsyncGenerator<Uint8Array, void> {
  for (let offset = from; offset < to; ) {
    const pieces = Array.from({ length: AT_ONCE }, (_, at) => offset + at * PIECE_BYTES)
      .filter((at) => at < to)
      .map((at) => {
        const length = Math.min(PIECE_BYTES, to - at);
        const reading = operator.readFile(agentId, { path, offset: at, length });
        // One that fails before its turn is told when that comes.
        reading.catch(() => {});
        return reading;
      });
    for (const reading of pieces) {
      const { data } = await reading;
      if (data.length === 0) return;
      yield data;
      offset += data.length;
      // A short piece in the middle: the rest is asked for anew.
      if (data.length < PIECE_BYTES) break;
    }
  }
}
