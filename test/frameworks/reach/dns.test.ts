import { decode, encode } from "dns-packet";
import { afterEach, expect, test, vi } from "vitest";
import { Directory, type Found } from "../../../agent/dns/directory.ts";
import { answerMessage } from "../../../agent/dns/message.ts";
import { addressWith } from "../../../agent/options/values.ts";
import { dnsLabelOf } from "../../../worker/protocol/services/endpoints.ts";
import { prng } from "../../../worker/std/prng.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { sample } from "./sample.ts";

const web = ok(sample("/web", [{ ip: "192.0.2.1", port: 80 }]));
afterEach(() => void vi.useRealTimers());

function setUp() {
  vi.useFakeTimers();
  const read = vi.fn(
    async (label: string): Promise<Found> => (label === "web" ? web : ok(undefined)),
  );
  const log = vi.fn();
  return { read, log, directory: new Directory({ read, log, monotonicMs: () => Date.now() }) };
}

test("the questions of one second share a call, and nothing runs between questions", async () => {
  const { directory, read } = setUp();
  await Promise.all([directory.find("web"), directory.find("web")]);
  vi.advanceTimersByTime(999);
  expect(await directory.find("web")).toEqual(web);
  expect(read).toHaveBeenCalledTimes(1);
  expect(vi.getTimerCount()).toBe(0);
  vi.advanceTimersByTime(1);
  read.mockResolvedValue(ok(undefined));
  expect(await directory.find("web")).toEqual(ok(undefined));
});

test("the last answer serves while the control plane fails or hangs", async () => {
  const { directory, read, log } = setUp();
  await directory.find("web");
  read.mockResolvedValue(err("status 503"));
  vi.advanceTimersByTime(86_400_000);
  expect(await directory.find("web")).toEqual(web);
  expect(await directory.find("db")).toEqual(err("status 503"));
  expect(log).toHaveBeenCalledTimes(1);
  read.mockReturnValue(new Promise(() => {}));
  vi.advanceTimersByTime(1_000);
  const found = directory.find("web");
  vi.advanceTimersByTime(500);
  expect(await found).toEqual(web);
});

test("made-up names cost few calls, and do not hold up known ones", async () => {
  const { directory, read } = setUp();
  await directory.find("web");
  vi.advanceTimersByTime(1_000);
  for (let n = 0; n < 200; n++) await directory.find(`x${n}`);
  expect(await directory.find("web")).toEqual(web);
  expect(read).toHaveBeenCalledTimes(52);
});

test("a damaged query gets a well-formed answer or none, and an answer gets none", async () => {
  const questions = [{ type: "A", name: "web.marathon.mesos" } as const];
  const answerTo = (bytes: Buffer) => answerMessage(bytes, "UDP", async () => web);
  expect(await answerTo(encode({ type: "response", questions }))).toBeUndefined();
  const random = prng(1);
  for (let round = 0; round < 500; round++) {
    const bytes = encode({ questions });
    bytes[random.below(bytes.length)] = random.below(256);
    const answer = await answerTo(bytes.subarray(0, random.below(4 * bytes.length)));
    if (answer) expect(decode(answer).id).toBe(bytes.readUInt16BE());
  }
});

test("a service's label is a valid one", () => {
  expect(dnsLabelOf("/shop/api.v2")).toBe("api-v2-shop");
  expect(dnsLabelOf(`/shop/${"a".repeat(62)}`)).toBe("a".repeat(62));
});

test("--dns takes an address with an optional port", () => {
  expect(addressWith(53)("127.0.0.1")).toEqual(ok({ ip: "127.0.0.1", port: 53 }));
  for (const text of ["53", "localhost:53", "127.0.0.1:", "127.0.0.1:65536", "127.0.0.1:1:2"])
    expect(addressWith(53)(text).ok).toBe(false);
});
