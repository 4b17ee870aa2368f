/** Reads a file on an agent, as fast as the agent allows. */
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { type AgentPlace, openFile } from "./agent-files.ts";

const PIECE_BYTES = 64 * 1024;
/** Concurrent reads. Each waits for the agent's next poll, so serial reads would be slow. */
const AT_ONCE = 8;

export interface FilePiece {
  readonly data: Uint8Array;
  /** The file's size when reading began. */
  readonly size: number;
}

interface Range {
  readonly from: number;
  readonly to: number;
}

/**
 * Without `to`, reads up to the initial size: a growing file has no other end. `isOneOfMany`: holds
 * no connection between pieces, because browsers and agents allow only a few at once.
 */
export async function* readPieces(
  operator: Operator,
  place: AgentPlace,
  { from, to, isOneOfMany }: Pick<Range, "from"> & { to?: number; isOneOfMany?: boolean },
): AsyncGenerator<FilePiece, void> {
  const length = Math.min(PIECE_BYTES, (to ?? Infinity) - from);
  const first = await operator.readFile(place.agentId, { path: place.path, offset: from, length });
  yield first;
  const { size } = first;
  const end = Math.min(to ?? size, size);
  let at = from + first.data.length;
  while (at < end) {
    const before = at;
    for await (const data of (isOneOfMany ? inMessages : rest)(operator, place, {
      from: at,
      to: end,
    })) {
      yield { data, size };
      at += data.length;
    }
    // The file was truncated, so any later bytes are different content.
    if (at === before) return;
  }
}

/** Streams the rest of the file until the stream ends or breaks. */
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
    // After a restart of the master or agent, resume as long as there is progress.
    if (!hasCome || !SchedulerError.is(error) || !error.retryable) throw error;
  }
}

async function* inMessages(
  operator: Operator,
  { agentId, path }: AgentPlace,
  { from, to }: Range,
): AsyncGenerator<Uint8Array, void> {
  for (let offset = from; offset < to;) {
    const pieces = Array.from({ length: AT_ONCE }, (_, at) => offset + at * PIECE_BYTES)
      .filter((at) => at < to)
      .map((at) => {
        const length = Math.min(PIECE_BYTES, to - at);
        const reading = operator.readFile(agentId, { path, offset: at, length });
        // A read that fails early is reported when its turn comes.
        reading.catch(() => {});
        return reading;
      });
    for (const reading of pieces) {
      const { data } = await reading;
      if (data.length === 0) return;
      yield data;
      offset += data.length;
      // After a short piece, request the rest again.
      if (data.length < PIECE_BYTES) break;
    }
  }
}
