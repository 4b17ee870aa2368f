/**
 * Many scheduler calls in one request, which Mesos does not have: the body is RecordIO with a call
 * in each record, and the answer is a JSON list of what each call would have got alone.
 */
import { joinRecords, recordBytes } from "./wire/record-io.ts";

/** On the answer to SUBSCRIBE, with `BATCH_CALLS`: this master takes batches. */
export const BATCH_HEADER = "Rimrock-Batch-Calls";
export const BATCH_TYPE = "application/recordio";

export const BATCH_CALLS = 1_000;
/** Of the whole body. So a batch decodes to about as many values as one call may have. */
export const BATCH_BYTES = 1024 * 1024;

/** Only a refusal has headers and a body. */
export interface CallAnswer {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

interface EncodedCall {
  readonly body: Uint8Array;
}

/** For a `Batcher`. */
export const batchBounds = {
  itemsMax: BATCH_CALLS,
  size: { max: BATCH_BYTES, of: ({ body }: EncodedCall) => recordBytes(body) },
};

export function batchBody(calls: readonly EncodedCall[]): Uint8Array<ArrayBuffer> {
  return joinRecords(calls.map(({ body }) => body));
}

/** Each call with its answer; undefined unless the text answers exactly these calls. */
export function pairAnswers<Call>(
  calls: readonly Call[],
  text: string,
): (readonly [Call, CallAnswer])[] | undefined {
  try {
    const answers = JSON.parse(text);
    if (answers.length !== calls.length || !answers.every(hasStatus)) return undefined;
    return calls.map((call, at) => [call, answers[at]]);
  } catch {
    return undefined;
  }
}

function hasStatus({ status }: CallAnswer): boolean {
  return Number.isInteger(status) && status >= 200 && status < 600;
}
