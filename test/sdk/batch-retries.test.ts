/** Time limits of calls that the master rejects with 429 after it has waited for memory. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { BATCH_TYPE } from "../../worker/protocol/call-batch.ts";
import { MasterClient } from "../../worker/sdk/master-client.ts";
import { CallBatches } from "../../worker/sdk/scheduler/call-batches.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";

const post = {
  path: "/api/v1/scheduler",
  name: "mesos.v1.scheduler.Call",
  message: { type: "REVIVE" },
} as const;

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

const pass = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const busy = (seconds: string) =>
  new Response("busy", { status: 429, headers: { "Retry-After": seconds } });

function clientOf(respond: (request: Request) => Promise<Response>): MasterClient {
  const transport = inProcessTransport(respond);
  return new MasterClient({ master: "http://master.example", transport, callTimeoutMs: 15_000 });
}

async function outcomes(calls: readonly Promise<void>[]): Promise<string[]> {
  const settled = Promise.allSettled(calls);
  await vi.advanceTimersByTimeAsync(60_000);
  return (await settled).map(({ status }) => status);
}

test("the calls of a batch do not time out while the batch is repeated", async () => {
  const answers = [busy("1"), busy("1"), Response.json([{ status: 202 }, { status: 202 }])];
  const client = clientOf(async ({ headers }) => {
    const isBatch = headers.get("Content-Type") === BATCH_TYPE;
    await pass(isBatch ? 8_000 : 100);
    return (isBatch && answers.shift()) || new Response(null, { status: 202 });
  });
  const batches = new CallBatches(client, 1_000);
  // Three leave alone, and the other two share a request.
  const calls: Promise<void>[] = [];
  for (let count = 0; count < 5; count++) {
    calls.push(batches.post(post, {}));
    await vi.advanceTimersByTimeAsync(1);
  }
  expect(await outcomes(calls)).toEqual(calls.map(() => "fulfilled"));
  expect(answers).toEqual([]);
});

test("the pause after a 429 does not count toward the next attempt", async () => {
  const answers = [busy("5"), new Response(null, { status: 202 })];
  const client = clientOf(async () => {
    await pass(11_000);
    return answers.shift() ?? expect.fail("one request too many");
  });
  expect(await outcomes([client.post(post, {})])).toEqual(["fulfilled"]);
});
