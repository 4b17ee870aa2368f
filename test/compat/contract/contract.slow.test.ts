/** What every client library promises, on a distant cluster that requires authentication. */
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { endEverything, killAndAwaitRestart, succeed, textOf, until } from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import type { Fault } from "../java/faulty-proxy.ts";
import { type DistantCluster, numbersIn, startDistantCluster } from "./distant-cluster.ts";
import { PROGRAMS } from "./programs.ts";

const openssl = requirement("openssl");
const LANGUAGES = [
  ["TypeScript", openssl],
  ["Java", requirement("java")],
  ["Python", requirement("python")],
  ["C++", requirement("cpp")],
] as const;
/** Few enough that a framework still has work when the last fault comes. */
const TASKS_AT_ONCE = 4;

let site: DistantCluster;
const upTo = (count: number): number[] => [...Array(count).keys()];
const frameworks = async () => JSON.parse(await site.ask("/frameworks")).frameworks;

describe.skipIf(openssl.missing)(openssl.title("the contract"), () => {
  beforeAll(async () => {
    site = await startDistantCluster(TASKS_AT_ONCE);
  });
  afterAll(endEverything);
  afterEach(async () => {
    site.proxy.faults.clear();
    for (const { id } of await frameworks())
      await site.ask("/teardown", {
        method: "POST",
        body: new URLSearchParams({ frameworkId: id }),
      });
  });

  for (const [language, needs] of LANGUAGES)
    describe.skipIf(needs.missing)(needs.title(`in ${language}`), () => testLanguage(language));
});

function testLanguage(language: keyof typeof PROGRAMS): void {
  let command: string[];
  beforeAll(async () => {
    command = await PROGRAMS[language]();
  }, 300_000);
  const launch = (count: number, settings = {}) => {
    const started = site.launch(command, count, settings);
    onTestFinished(() => void started.child.kill("SIGKILL"));
    return started;
  };

  test("every task runs exactly once through lost calls, cut streams and a restart", async () => {
    const { proxy, cluster } = site;
    const count = 100;
    const framework = launch(count);
    const waitFor = (what: string, isTrue: () => boolean) =>
      until(isTrue, {
        what: () => `${what}:\n${textOf(framework)}`,
        unless: () => framework.child.exitCode !== null,
      });
    /** More than the tasks that were already running, so it has launched again. */
    const progress = (after: string) => {
      const goal = framework.ran().length + TASKS_AT_ONCE + 1;
      return waitFor(`it continues after ${after}`, () => framework.ran().length >= goal);
    };
    const suffer = async (type: "ACCEPT" | "ACKNOWLEDGE", fault: Fault) => {
      proxy.faults.set(type, fault);
      await waitFor(`it sends ${type}`, () => !proxy.faults.has(type));
      await progress(`${fault} of ${type}`);
    };

    await progress("its start");
    await suffer("ACCEPT", "LOSE_RESPONSE");
    await suffer("ACCEPT", "LOSE_REQUEST");
    await suffer("ACCEPT", "RATE_LIMIT");
    await suffer("ACKNOWLEDGE", "LOSE_REQUEST");
    proxy.faults.set("SUBSCRIBE", "REPEAT_UPDATES");
    proxy.cut();
    await progress("a cut");
    await killAndAwaitRestart(cluster, "control-plane");
    await progress("the restart");
    proxy.cut();
    proxy.faults.set("TEARDOWN", "LOSE_RESPONSE");

    await succeed(framework);
    expect(framework.ran()).toEqual(upTo(count));
    expect([...new Set(numbersIn(framework.out.join()))]).toEqual(upTo(count));
    expect(proxy.faults).toEqual(new Map());
    expect(await frameworks()).toEqual([]);
  });

  // Like libmesos, the Java driver leaves repeated updates to the framework.
  const delivered = language === "Java" ? 2 : 1;
  test(`an update that arrives twice is delivered ${delivered} time(s)`, async () => {
    site.proxy.faults.set("SUBSCRIBE", "REPEAT_UPDATES");
    const framework = launch(10);
    await succeed(framework);
    expect(framework.ran()).toEqual(upTo(10));
    // The framework ends at the first copy of the last update.
    expect(framework.out).toHaveLength(9 * delivered + 1);
  });

  test("a wrong token ends the framework with an error", async () => {
    const framework = launch(1, { RIMROCK_TOKEN: "wrong" });
    expect(await framework.ended).toBe(1);
    expect(textOf(framework)).toContain("401");
  });

  // The TypeScript SDK treats every failure of its runtime's `fetch` as an outage.
  if (language === "TypeScript") return;
  test("an untrusted certificate ends the framework before it sends anything", async () => {
    const sent = site.proxy.requests.length;
    const framework = launch(1, { RIMROCK_CA: "" });
    expect(await framework.ended).toBe(1);
    expect(textOf(framework)).toContain("RIMROCK_CA");
    expect(site.proxy.requests).toHaveLength(sent);
  });
}
