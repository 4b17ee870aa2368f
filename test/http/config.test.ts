import { expect, test } from "vitest";
import { describeConfigErrors, readConfig, type Variables } from "../../worker/config/config.ts";

test("without variables the master has Mesos' default address", () => {
  const config = readConfig({});
  expect(config.ok && config.value.master.address).toEqual({
    hostname: "localhost",
    ip: "127.0.0.1",
    port: 5050,
  });
});

test("variables are taken as text or number", () => {
  const config = readConfig({
    RIMROCK_HOSTNAME: "m.example",
    RIMROCK_IP: "10.1.2.3",
    RIMROCK_PORT: "8080",
    RIMROCK_OFFER_TIMEOUT: "30secs",
    RIMROCK_MAX_OFFERS_PER_FRAMEWORK: "50",
    RIMROCK_POLICY: "priority",
    RIMROCK_AGENT_PING_TIMEOUT: "1secs",
    RIMROCK_MAX_AGENT_PING_TIMEOUTS: 2,
    RIMROCK_DOMAIN: "eu/eu-1",
  });
  expect(config.ok && config.value.master).toMatchObject({
    address: { hostname: "m.example", ip: "10.1.2.3", port: 8080 },
    offerTimeoutMs: 30_000,
    maxOffersPerFramework: 50,
    policy: "priority",
    agentPing: { timeoutMs: 1_000, maxTimeouts: 2 },
    domain: { fault_domain: { region: { name: "eu" }, zone: { name: "eu-1" } } },
  });
});

test("new clusters have an isolation mode only if a valid one is set", () => {
  const read = (RIMROCK_ISOLATION: string) => readConfig({ RIMROCK_ISOLATION });
  expect(read("strict")).toMatchObject({ value: { master: { isolation: "strict" } } });
  expect(read("")).toMatchObject({ value: { master: { isolation: undefined } } });
  expect(read("yes")).toMatchObject({ error: [{ variable: "RIMROCK_ISOLATION" }] });
});

test("the upload limit is a size or none", () => {
  const limits = ["", "2GB", "none", "0GB", "2"].map((RIMROCK_UPLOAD_LIMIT) => {
    const config = readConfig({ RIMROCK_UPLOAD_LIMIT });
    return config.ok ? config.value.uploadLimitBytes / 1024 ** 3 : "error";
  });
  expect(limits).toEqual([100, 2, Infinity, "error", "error"]);
});

test("the limits on hoarding apply unless they are set to none", () => {
  const offers = (env: Variables): unknown => {
    const config = readConfig(env);
    if (!config.ok) return config.error;
    const { offerTimeoutMs, maxOffersPerFramework } = config.value.master;
    return [offerTimeoutMs, maxOffersPerFramework];
  };
  expect(offers({})).toEqual([600_000, 1_000]);
  const none = { RIMROCK_OFFER_TIMEOUT: "none", RIMROCK_MAX_OFFERS_PER_FRAMEWORK: "none" };
  expect(offers(none)).toEqual([undefined, undefined]);
});

test("only a hosted cluster has a minimum failover timeout and offer backoff by default", () => {
  const durations = (env: Variables): unknown => {
    const config = readConfig(env);
    if (!config.ok) return config.error.map(({ variable }) => variable);
    return [config.value.master.minFailoverTimeoutMs, config.value.master.maxOfferBackoffMs];
  };
  const both = (text: string) => ({
    RIMROCK_MIN_FAILOVER_TIMEOUT: text,
    RIMROCK_MAX_OFFER_BACKOFF: text,
  });
  const hosted = { RIMROCK_VERSION: { id: "1" } };
  expect(durations({})).toEqual([undefined, undefined]);
  expect(durations(both("30secs"))).toEqual([30_000, 30_000]);
  expect(durations(hosted)).toEqual([120_000, 300_000]);
  expect(durations({ ...hosted, ...both("none") })).toEqual([undefined, undefined]);
  expect(durations(both("120"))).toEqual([
    "RIMROCK_MAX_OFFER_BACKOFF",
    "RIMROCK_MIN_FAILOVER_TIMEOUT",
  ]);
});

test("every mistake is reported at once, by the variable's name", () => {
  const config = readConfig({
    RIMROCK_HOSTNAME: "a b",
    RIMROCK_IP: "300.1.1.1",
    RIMROCK_PORT: "http",
    RIMROCK_OFFER_TIMEOUT: "soon",
    RIMROCK_MAX_OFFERS_PER_FRAMEWORK: "0",
    RIMROCK_POLICY: "toString",
    RIMROCK_AGENT_PING_TIMEOUT: "999ms",
    RIMROCK_MAX_AGENT_PING_TIMEOUTS: "0",
    RIMROCK_DOMAIN: "eu",
  });
  if (config.ok) throw new Error("nine mistakes are expected");
  const lines = describeConfigErrors(config.error).split("\n");
  expect(lines.map((line) => line.split(" ")[0])).toEqual([
    "RIMROCK_HOSTNAME",
    "RIMROCK_IP",
    "RIMROCK_PORT",
    "RIMROCK_OFFER_TIMEOUT",
    "RIMROCK_MAX_OFFERS_PER_FRAMEWORK",
    "RIMROCK_POLICY",
    "RIMROCK_AGENT_PING_TIMEOUT",
    "RIMROCK_MAX_AGENT_PING_TIMEOUTS",
    "RIMROCK_DOMAIN",
  ]);
});

test("an unbundled build takes its version from the platform", () => {
  const timestamp = "2026-11-21T08:00:00.500Z";
  const build = (tag: string): unknown => {
    const config = readConfig({ RIMROCK_VERSION: { tag, timestamp } });
    return config.ok && config.value.master.build;
  };
  const timeMs = Date.parse(timestamp);
  expect(build("")).toEqual({ date: "2026-11-21", timeMs, user: "unknown" });
  expect(build("c1b42f79d")).toMatchObject({ gitSha: "c1b42f79d" });
  expect(build("spring release")).not.toHaveProperty("gitSha");
});

test.each([undefined, {}, { timestamp: "" }, { timestamp: "soon" }])(
  "without a time nothing is known of the build: %j",
  (RIMROCK_VERSION) => {
    const config = readConfig({ RIMROCK_VERSION });
    expect(config.ok && config.value.master.build).toBeUndefined();
  },
);
