/** Runs journeys through the web UI, in one browser and on one cluster with real tasks. */
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { commands } from "../../agent/cli/commands/index.ts";
import { parseCommandLine } from "../../agent/cli/toolkit/command-line/parse.ts";
import { endEverything } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { DESKTOP, flawsOf, launchBrowser, watchFaults } from "./browser.ts";
import type { Journeys } from "./journey.ts";
import { Scene } from "./scene.ts";

const FIRST_TIER = [
  "every page opens by its shortcut, has its name as title, and logs no error",
  "a code, a token and an issuer sign in, and a viewer is refused a change",
];

export async function describeJourneys(tier: "first" | "second"): Promise<void> {
  const names = readdirSync(new URL("journeys", import.meta.url)).sort();
  const files: Journeys[] = [];
  for (const name of names) files.push((await import(`./journeys/${name}`)).journeys);
  const all = files.flatMap(Object.entries);
  expect(all.map(([rule]) => rule)).toEqual(expect.arrayContaining(FIRST_TIER));
  const chosen = all.filter(([rule]) => FIRST_TIER.includes(rule) === (tier === "first"));
  const chromium = requirement("chromium");
  describe.skipIf(chromium.missing)(chromium.title("the web UI"), () => testJourneys(chosen));
}

function testJourneys(journeys: readonly [string, Journeys[string]][]): void {
  let browser: Browser;
  let scene: Scene;

  beforeAll(async () => {
    [browser, scene] = await Promise.all([launchBrowser(), Scene.start()]);
  });

  afterAll(async () => {
    await browser?.close();
    scene?.stop();
    await endEverything();
  });

  for (const [rule, journey] of journeys) {
    test(rule, async () => {
      const context = await browser.newContext({ viewport: DESKTOP });
      onTestFinished(() => context.close());
      const faults: string[] = [];
      context.setDefaultTimeout(60_000);
      context.on("page", (opened) => watchFaults(opened, faults));
      const page = await context.newPage();
      await journey({
        scene,
        page,
        visit: async (path) => void (await page.goto(`${scene.cluster.url}/ui/${path}`)),
        inspect: async (name) => {
          expect.soft(await flawsOf(page, name), name).toEqual([]);
          for (const line of await page
            .locator(".copy")
            .filter({ hasText: /^rimrock / })
            .allInnerTexts()) {
            const words = execFileSync("sh", ["-c", `printf '%s\\n' ${line}`], { encoding: "utf8" })
              .split("\n")
              .slice(1, -1);
            expect.soft(parseCommandLine(words, commands, {}).error?.message, line).toBeUndefined();
          }
        },
      }).catch(async (cause) => {
        const text = await page.locator("body").innerText();
        throw new Error(
          `${cause}\n${faults}\n${page.url()} shows: ${JSON.stringify(text.slice(0, 2_000))}`,
          { cause },
        );
      });
      expect(faults).toEqual([]);
    });
  }
}
