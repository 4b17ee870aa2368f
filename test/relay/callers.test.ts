/** What operators leave unread of agents' answers is bounded, for each and for all. */

import { expect, test } from "vitest";
import { type CallAnswer, Callers } from "../../worker/relay/callers.ts";
import { MemoryBudget, QUEUED_BYTES } from "../../worker/runtime/memory.ts";
import { systemRuntime } from "../../worker/runtime/runtime.ts";
import { assert } from "../../worker/std/assert.ts";

const PIECE = 256 * 1024;
const HEAD = { status: 200, contentType: "text/plain", messageContentType: undefined };

class Relay {
  readonly abandoned: string[] = [];
  readonly callers = new Callers({
    runtime: { ...systemRuntime, memory: new MemoryBudget(), after: () => () => {} },
    onAbandoned: (callId) => this.abandoned.push(callId),
  });

  /** An answer of so many pieces, sent as long as its caller has room. */
  async answer(callId: string, pieces: number, last = false): Promise<ReadableStream<Uint8Array>> {
    const parked = this.callers.park(callId);
    let sent = 0;
    const next = (): void => {
      if (sent === pieces) return;
      const head = sent === 0 ? { head: HEAD } : {};
      sent++;
      const isLast = last && sent === pieces;
      const data = new Uint8Array(PIECE);
      this.callers.send({ type: "SEND_TO_CALLER", callId, ...head, data, last: isLast });
      if (!isLast) this.callers.whenReady(callId, next);
    };
    next();
    const answer: CallAnswer = await parked;
    assert(answer.type === "ANSWERED", "a head has come");
    return answer.body;
  }
}

async function lengthOf(body: ReadableStream<Uint8Array>): Promise<number> {
  let length = 0;
  for await (const chunk of body) length += chunk.byteLength;
  return length;
}

test("a caller that reads gets everything, however much others leave unread", async () => {
  const relay = new Relay();
  for (let at = 0; at < 64; at++) await relay.answer(`idle${at}`, 100);
  expect(await lengthOf(await relay.answer("reads", 200, true))).toBe(200 * PIECE);
  expect(relay.abandoned).not.toContain("reads");
});

test("callers that read nothing are cut off beyond a bound for all, answers that have ended too", async () => {
  for (const isLast of [false, true]) {
    const relay = new Relay();
    const bodies: ReadableStream<Uint8Array>[] = [];
    for (let at = 0; at < 200; at++) bodies.push(await relay.answer(`c${at}`, 4, isLast));
    const read = await Promise.all(
      bodies.map(async (body) => {
        const reader = body.getReader();
        let length = 0;
        for (let count = 0; count < 4; count++) {
          const part = await reader.read().catch(() => undefined);
          if (part?.value === undefined) return length;
          length += part.value.byteLength;
        }
        return length;
      }),
    );
    const kept = read.reduce((sum, length) => sum + length, 0);
    expect(kept).toBeGreaterThan(QUEUED_BYTES / 2);
    expect(kept).toBeLessThanOrEqual(QUEUED_BYTES);
  }
});
