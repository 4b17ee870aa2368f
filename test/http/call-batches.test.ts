/** Many scheduler calls in one request and one commit, from the SDK down to the store. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defaultSettings, type PrincipalLimits } from "../../worker/core/state/settings.ts";
import { BATCH_BYTES, BATCH_HEADER, type CallAnswer } from "../../worker/protocol/call-batch.ts";
import type * as wire from "../../worker/protocol/v1/scheduler.ts";
import { encodeProtobuf } from "../../worker/protocol/wire/protobuf.ts";
import { joinRecords } from "../../worker/protocol/wire/record-io.ts";
import { inProcessTransport, Scheduler } from "../../worker/sdk/index.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

const REVIVE = { type: "REVIVE" } as const;
const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));
const statusesIn = async (answer: Response): Promise<number[]> =>
  JSON.parse(await answer.text()).map(({ status }: CallAnswer) => status);

interface Options {
  readonly limits?: Partial<PrincipalLimits>;
  readonly announces?: boolean;
  /** Answers the SDK's batches in the edge's place. */
  readonly proxy?: () => Response | undefined;
}

async function subscribed({ limits, announces = true, proxy }: Options = {}) {
  const principalLimits = { ...defaultSettings.principalLimits, ...limits };
  const site = await TestDeployment.start({ principalLimits });
  const seen = { calls: [] as wire.Call[], requests: 0, streamId: "" };
  site.planeOptions = {
    observeMaster: (_, { input }) => {
      if (input.type === "SCHEDULER_CALL") seen.calls.push(input.call);
      return () => {};
    },
  };
  const { token } = await site.token({ kind: "framework", principal: "p", roles: ["*"] });
  const transport = inProcessTransport(async (request) => {
    seen.requests++;
    const isBatch = request.headers.has("Message-Content-Type");
    const answer = (isBatch && proxy?.()) || (await site.edge.fetch(request));
    seen.streamId ||= answer.headers.get("Mesos-Stream-Id") ?? "";
    if (!announces) answer.headers.delete(BATCH_HEADER);
    return answer;
  });
  const [master, framework] = ["http://master.example", { user: "root", name: "f" }];
  const sdk = new Scheduler({ master, framework, transport, credentials: { token } });
  const events = sdk.subscribe();
  await site.settle(events.next());
  onTestFinished(async () => void (await events.return()));
  seen.requests = 0;
  const framework_id = { value: sdk.frameworkId ?? "" };
  const post = async (body: string | Uint8Array, type = "application/json", ids = seen.streamId) =>
    site.edge.request(`${master}/api/v1/scheduler`, {
      method: "POST",
      body,
      headers: {
        Authorization: `Bearer ${token}`,
        "Content-Type": "application/recordio",
        "Message-Content-Type": type,
        "Mesos-Stream-Id": ids,
      },
    });
  const record = (call: object): string => {
    const text = JSON.stringify({ framework_id, ...call });
    return `${Buffer.byteLength(text)}\n${text}`;
  };
  return { site, sdk, seen, post, record, framework_id };
}

describe("a batch", () => {
  test("is applied in order, and each call gets its own answer", async () => {
    const { post, record, seen } = await subscribed();
    const calls = [{ type: "SUPPRESS" }, { type: "KILL" }, { type: "TEARDOWN" }, REVIVE];
    expect(await (await post(`1\n{0\n${calls.map(record).join("")}`)).json()).toMatchObject([
      { status: 400 },
      { status: 400 },
      { status: 202 },
      { status: 400, body: expect.stringContaining("'kill' is missing") },
      { status: 202 },
      { status: 400, body: expect.stringMatching(/framework cannot be found/i) },
    ]);
    expect(seen.calls.map(({ type }) => type)).toEqual(["SUPPRESS", "TEARDOWN", "REVIVE"]);
  });

  test("may name a stream for each call, and one that is malformed shifts none", async () => {
    const { post, record, seen } = await subscribed();
    const body = `1\n{${record(REVIVE).repeat(2)}`;
    const statuses = async (...ids) => statusesIn(await post(body, undefined, ids.join()));
    const live = seen.streamId;
    expect(await statuses(live, "old", live)).toEqual([400, 400, 202]);
    expect(await statuses("old", live, "old")).toEqual([400, 202, 400]);
    expect(await statuses(live, live)).toEqual([400, 400, 400]);
  });

  test("may be protobuf or empty, but cannot subscribe", async () => {
    const { post, framework_id, seen } = await subscribed();
    const subscribe = { framework_info: { user: "", name: "g" } };
    const send = (call: wire.Call) =>
      post(
        joinRecords([encodeProtobuf("mesos.v1.scheduler.Call", call)]),
        "application/x-protobuf",
      );
    expect(await statusesIn(await send({ ...REVIVE, framework_id }))).toEqual([202]);
    expect(await statusesIn(await send({ type: "SUBSCRIBE", subscribe }))).toEqual([400]);
    expect(await statusesIn(await post(""))).toEqual([]);
    expect(seen.calls).toHaveLength(1);
  });

  test("that is torn, too long or of an unknown type makes none of its calls", async () => {
    const { post, record, seen } = await subscribed();
    const good = record(REVIVE);
    const long = record({ padding: "é".repeat(BATCH_BYTES / 2) });
    const bodies = [`${good}9\n{`, `${good}\n`, good.repeat(1_001), good + long];
    const answers = await Promise.all([
      ...bodies.map((body) => post(body)),
      post(good, "text/plain"),
    ]);
    expect(answers.map(({ status }) => status)).toEqual([400, 400, 413, 413, 415]);
    expect(seen.calls).toEqual([]);
  });

  test("of 1,000 calls is one request to the master and four commits", async () => {
    const { site, post, record } = await subscribed();
    const { store, master } = site.plane();
    const [commits, before] = [vi.spyOn(store, "together"), master.billed.requests];
    expect(await statusesIn(await post(record(REVIVE).repeat(1_000)))).toEqual(
      times(1_000, () => 202),
    );
    expect([master.billed.requests - before, commits.mock.calls.length]).toEqual([1, 4]);
  });

  test.each([{ calls: 1 }, { bytes: 1_000 }])("counts call by call towards %j", async (limits) => {
    const { site, post, record } = await subscribed({ limits });
    await site.clock.runUntil(site.clock.nowMs + 1_000);
    const answer = await post(record({ ...REVIVE, padding: "x".repeat(950) }).repeat(11));
    expect(await answer.json()).toMatchObject([
      ...times(10, () => ({ status: 202 })),
      { status: 429, headers: { "Retry-After": "1" } },
    ]);
  });

  test("with a revoked token gets one 401", async () => {
    const { site, post, record } = await subscribed();
    const [{ id }] = (await site.json("/tokens")).tokens;
    await site.json(`/tokens/${id}`, { method: "DELETE" });
    const { status, headers } = await post(record(REVIVE).repeat(2));
    expect([status, headers.has("WWW-Authenticate")]).toEqual([401, true]);
  });
});

describe("the SDK", () => {
  test("sends 100 concurrent calls in four requests; a wrong or aborted one fails alone", async () => {
    const { sdk, seen } = await subscribed();
    const abort = new AbortController();
    const calls = [
      ...times(98, () => sdk.send(REVIVE)),
      sdk.send({ type: "KILL" }),
      sdk.send(REVIVE, abort),
    ];
    abort.abort();
    const failed = (await Promise.allSettled(calls)).filter(({ status }) => status === "rejected");
    expect(failed).toMatchObject([
      { reason: { code: "INVALID_CALL", status: 400, requestId: expect.any(String) } },
      { reason: { code: "ABORTED" } },
    ]);
    expect([seen.requests, seen.calls.length]).toEqual([4, 98]);
  });

  test("splits batches by bytes, and sends a larger call alone", async () => {
    const { sdk, seen } = await subscribed();
    const kill = (share: number) =>
      sdk.send({ ...REVIVE, kill: { task_id: { value: "é".repeat((share * BATCH_BYTES) / 2) } } });
    await Promise.all([0, 0, 0, 0.4, 0.4, 0.4, 1].map(kill));
    expect([seen.requests, seen.calls.length]).toEqual([6, 7]);
  });

  test.each([
    ["announces no batches", { announces: false }, 10],
    ["refuses the first batch", { proxy: () => new Response("", { status: 415 }) }, 11],
  ])("sends calls one by one to a master that %s", async (_, options, requests) => {
    const { sdk, seen } = await subscribed(options);
    await Promise.all(times(10, () => sdk.send(REVIVE)));
    expect([seen.requests, seen.calls.length]).toEqual([requests, 10]);
  });

  test.each([
    ["UNAVAILABLE", () => new Response("", { status: 502 })],
    ["PROTOCOL", () => Response.json([{ status: 202 }])],
  ])("fails each call of a batch with %s, and repeats none", async (code, proxy) => {
    const { sdk, seen } = await subscribed({ proxy });
    const results = await Promise.allSettled(times(5, () => sdk.send(REVIVE)));
    expect(results.slice(3)).toMatchObject(times(2, () => ({ reason: { code } })));
    expect(seen.requests).toBe(4);
  });

  test("repeats only the call that was over a limit, after the wait", async () => {
    const answers = [{ status: 202 }, { status: 429, headers: { "Retry-After": "1" } }];
    const { sdk, seen } = await subscribed({ proxy: () => Response.json(answers) });
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const calls = times(5, () => sdk.send(REVIVE));
    await Promise.all(calls.slice(0, 4));
    expect(seen.requests).toBe(4);
    await Promise.all([vi.advanceTimersByTimeAsync(2_000), ...calls]);
    expect(seen.requests).toBe(5);
  });
});
