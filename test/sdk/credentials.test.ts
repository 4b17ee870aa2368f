/** Credentials, extra headers and Retry-After in the SDK. */
import { inspect } from "node:util";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import {
  type AccessOptions,
  inProcessTransport,
  Operator,
  Scheduler,
} from "../../worker/sdk/index.ts";

afterEach(() => void vi.useRealTimers());

const master = "https://a.example/c/blue";
const access = { credentials: { token: "t" }, headers: { Key: "k" } };
const redirect = (Location: string, status = 307) =>
  new Response(null, { status, headers: { Location } });
const busy = (after: string) =>
  new Response(null, { status: 429, headers: { "Retry-After": after } });

/** A master that gives these answers, and then 200. */
function answering(options: AccessOptions, ...answers: Response[]) {
  const seen: string[] = [];
  const transport = inProcessTransport(({ url, headers }) => {
    seen.push(`${url} ${headers.get("Authorization")} ${headers.get("Key")}`);
    return answers.shift() ?? new Response();
  });
  const operator = new Operator({ master, transport, ...options });
  return {
    seen,
    transport,
    call: (signal?: AbortSignal) => operator.change({ type: "TEARDOWN" }, { signal }),
  };
}

test("a token function is asked for every request, and its failure can be retried", async () => {
  const token = vi
    .fn()
    .mockResolvedValueOnce("1\n")
    .mockRejectedValueOnce("down")
    .mockReturnValue("2");
  const { seen, call } = answering({ credentials: { token } });
  await call();
  await expect(call()).rejects.toMatchObject({
    message: "cannot get a token: down",
    retryable: true,
  });
  await call();
  expect(seen).toEqual([1, 2].map((n) => `${master}/api/v1 Bearer ${n} null`));
});

test("credentials follow a redirect within their origin", async () => {
  const { seen, call } = answering(access, redirect("//a.example/c/red/api/v1"));
  await call();
  expect(seen[1]).toBe("https://a.example/c/red/api/v1 Bearer t k");
});

test.each(["https://a.example.example", "http://a.example", "https://a.example:444"])(
  "credentials do not follow a redirect to %s, and the refusal says so",
  async (origin) => {
    const { seen, call } = answering(access, redirect(origin), new Response(null, { status: 401 }));
    await expect(call()).rejects.toThrow("are not sent after a redirect");
    await call();
    expect(seen.slice(1)).toEqual(Array(2).fill(`${origin}/api/v1 null null`));
  },
);

test("a redirect to a sign-in page is explained, without its query", async () => {
  const { call } = answering({}, redirect("https://id.example/login?key=1", 302));
  await expect(call()).rejects.toThrow("https://id.example/login. If that is a sign-in page");
});

test("an operator's call does not succeed at a sign-in page", async () => {
  const { call } = answering({}, redirect("https://id.example/login?key=1"));
  await expect(call()).rejects.toThrow("https://id.example/login. If that is a sign-in page");
});

test.each([{ credentials: { token: "hunter2\nx" } }, { headers: { Key: "hunter2\nx" } }])(
  "%j is refused without being quoted",
  async (options) => {
    const error = await answering(options)
      .call()
      .catch((cause) => cause);
    expect(error.code).toBe("INVALID_CALL");
    expect(inspect(error)).not.toContain("hunter2");
  },
);

test.each(["2", new Date(2_000).toUTCString()])(
  "a call is repeated after Retry-After: %s",
  async (after) => {
    vi.useFakeTimers({ now: 0 });
    const { seen, call } = answering({}, busy(after));
    const done = call();
    await vi.advanceTimersByTimeAsync(1_999);
    expect(seen).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(1);
    await done;
  },
);

test("a call that is aborted while it waits is not repeated", async () => {
  vi.useFakeTimers();
  const { seen, call } = answering({}, busy("2"));
  const abort = new AbortController();
  const done = call(abort.signal).catch(({ code }) => code);
  setTimeout(() => abort.abort(), 1_000);
  await vi.runAllTimersAsync();
  expect([await done, seen.length]).toEqual(["ABORTED", 1]);
});

test("the time that the master waits before a 429 does not count toward the next attempt", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const answers = Array.from({ length: 5 }, () => busy("1"));
  const transport = inProcessTransport(async () => {
    await new Promise((resolve) => setTimeout(resolve, 8_000));
    return answers.shift() ?? new Response();
  });
  const call = new Operator({ master, transport }).change({ type: "TEARDOWN" });
  await Promise.all([call, vi.advanceTimersByTimeAsync(60_000)]);
  expect(answers).toEqual([]);
});

test("a long Retry-After fails a call at once, and delays a scheduler's next attempt", async () => {
  const { call, transport, seen } = answering({}, busy("60"), busy("60"));
  await expect(call()).rejects.toMatchObject({ status: 429, retryAfterMs: 60_000 });
  const credentials = { principal: "p", secret: "s" };
  const framework = { user: "", name: "n" };
  const events = new Scheduler({
    master,
    transport,
    framework,
    credentials,
    random: () => 0,
  }).subscribe();
  expect((await events.next()).value).toMatchObject({ type: "DISCONNECTED", retry_in_ms: 60_100 });
  await events.return();
  expect(seen[1]).toBe(`${master}/api/v1/scheduler Basic cDpz null`);
});
