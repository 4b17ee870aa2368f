import { expect, test } from "vitest";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import { decodeProtobuf } from "../../worker/protocol/wire/protobuf.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { Operator } from "../../worker/sdk/operator.ts";

type Part = agent.CallAttachContainerInput;

const HEAD: Part = { type: "CONTAINER_ID", container_id: { value: "c" } };
const NEVER = new Promise<never>(() => {});

function data(bytes: Uint8Array): Part {
  return { type: "PROCESS_IO", process_io: { type: "DATA", data: { type: "STDIN", data: bytes } } };
}

/** Sends to a server that, like a buffering proxy, sees only complete requests. */
function send(
  input: AsyncIterable<Part>,
  respond: (count: number) => Response = () => new Response(),
  signal = new AbortController().signal,
) {
  const requests: { bytes: number; parts: (Part | undefined)[] }[] = [];
  const transport = {
    send: async (request: Request) => {
      const body = new Uint8Array(await request.arrayBuffer());
      const parts = new RecordDecoder(body.length).push(body).records.map((record) => {
        const call = decodeProtobuf("mesos.v1.agent.Call", record);
        return call.ok ? call.value.attach_container_input : undefined;
      });
      return respond(requests.push({ bytes: body.length, parts }));
    },
  };
  const operator = new Operator({ master: "http://master", transport });
  return { requests, sent: operator.sendAgentInput("a", input, signal) };
}

test("long input arrives in order, in few requests below 1 MiB, and its end comes last", async () => {
  const bytes = Uint8Array.from({ length: 3_000_000 }, (_, at) => at % 251);
  async function* input() {
    yield* [HEAD, data(bytes), data(new Uint8Array())];
  }
  const { requests, sent } = send(input());
  await sent;
  expect(requests.length).toBeLessThanOrEqual(5);
  expect(Math.max(...requests.map((request) => request.bytes))).toBeLessThan(1024 * 1024);
  expect(requests.map(({ parts }) => parts[0])).toEqual(requests.map(() => HEAD));
  const pieces = requests.flatMap(({ parts }) => parts.slice(1));
  const received = pieces.map((part) => part?.process_io?.data?.data ?? Uint8Array.of(0));
  expect(Buffer.concat(received).equals(bytes)).toBe(true);
  expect(received.findIndex(({ length }) => length === 0)).toBe(received.length - 1);
});

test("a key is sent while the input stays open, and an abort ends the call", async () => {
  const leave = new AbortController();
  async function* input() {
    yield* [HEAD, data(Uint8Array.of(65))];
    await NEVER;
  }
  const { requests, sent } = send(input(), undefined, leave.signal);
  await expect.poll(() => requests.length).toBe(1);
  leave.abort();
  await expect(sent).rejects.toMatchObject({ code: "ABORTED" });
});

test("a burst is repeated after 429, and no input follows one that failed", async () => {
  let isClosed = false;
  async function* input() {
    try {
      for (yield HEAD; ;) yield data(new Uint8Array(1_000));
    } finally {
      isClosed = true;
    }
  }
  const headers = { "Retry-After": "0" };
  const { requests, sent } = send(
    input(),
    (count) => new Response("no", { status: count === 1 ? 429 : 502, headers }),
  );
  await expect(sent).rejects.toMatchObject({ status: 502 });
  expect(requests).toEqual([requests[0], requests[0]]);
  await expect.poll(() => isClosed).toBe(true);
});

test("a burst is repeated after a 503 only if it has not reached the agent", async () => {
  async function* input() {
    yield* [HEAD, data(Uint8Array.of(65))];
  }
  const refusals: ResponseInit[] = [
    { status: 503, headers: { "Rimrock-Undelivered": "true" } },
    { status: 429 },
    { status: 503 },
  ];
  const { requests, sent } = send(input(), (count) => new Response("no", refusals[count - 1]));
  await expect(sent).rejects.toMatchObject({ status: 503, hadNoEffect: false });
  expect(requests).toEqual([requests[0], requests[0], requests[0]]);
});

test("an error of the source is reported after the input before it", async () => {
  async function* input() {
    yield* [HEAD, data(Uint8Array.of(65))];
    throw new Error("unreadable");
  }
  const { requests, sent } = send(input());
  await expect(sent).rejects.toThrow("unreadable");
  expect(requests.map(({ parts }) => parts.length)).toEqual([2]);
});
