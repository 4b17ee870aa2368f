/**
 * Chronos' lists have no pages. They are read and sent a few jobs at a time, so that the longest
 * list neither fills the memory nor holds up a run that is due.
 */

import type { JobsVisit } from "../api/asking.ts";
import type { JobRow } from "../core/rows.ts";
import { listJobs } from "../core/selectors.ts";
import type { State } from "../core/state.ts";

const BATCH_JOBS = 100;
/** Of definitions. */
const BATCH_BYTES = 512 * 1024;

export const JSON_TYPE = "application/json";

/** Visits the jobs that the caller sees, by name. Other work goes on between two batches. */
export async function* scan<Item>(
  visit: JobsVisit,
  itemsOf: (state: State, row: JobRow) => readonly Item[],
): AsyncGenerator<readonly Item[]> {
  for (let after: string | undefined; ;) {
    const state = visit.state();
    const { jobs, next } = listJobs(state, visit.caller, { after, limit: BATCH_JOBS });
    let bytes = 0;
    const last = jobs.findIndex((row) => {
      bytes += row.bytes;
      return bytes > BATCH_BYTES;
    });
    yield (last < 0 ? jobs : jobs.slice(0, last + 1)).flatMap((row) => itemsOf(state, row));
    after = jobs[last]?.name ?? next;
    if (after === undefined) return;
    await visit.giveWay();
  }
}

export async function* joined(batches: AsyncIterable<readonly string[]>, separator = "") {
  let before = "";
  for await (const texts of batches) {
    if (texts.length === 0) continue;
    yield before + texts.join(separator);
    before = separator;
  }
}

/** Sends the parts one after the other, as the client reads them. */
export function streamed(type: string, ...parts: (string | AsyncIterable<string>)[]): Response {
  const texts = (async function* () {
    for (const part of parts) yield* typeof part === "string" ? [part] : part;
  })();
  const encoder = new TextEncoder();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await texts.next();
      if (next.done) controller.close();
      else controller.enqueue(encoder.encode(next.value));
    },
  });
  return new Response(body, { headers: { "Content-Type": type } });
}
