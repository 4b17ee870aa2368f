/** The web UI in Chromium, on 5,000 agents and 20,000 tasks. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Browser, Page } from "playwright-core";
import { Operator } from "../../worker/sdk/index.ts";
import { endEverything, rimrock, startCluster, succeed, type TestCluster } from "../e2e/harness.ts";
import { DESKTOP, launchBrowser } from "../ui/browser.ts";
import { type Benchmark, type Figure, type Measured, PLAIN_NODE } from "./figure.ts";
import { RawFramework } from "./raw-framework.ts";
import { bigClusterEnv, launchTasks, registerAgents } from "./reads.ts";

const ROUNDS = 5;
/** Every poll of the pages fits into it a whole number of times. */
const IDLE_MS = 120_000;
const PAGES = [
  "",
  "",
  "tasks",
  "tasks?state=live",
  "agents",
  "agents?view=map",
  "frameworks",
  "roles",
  "events",
  "audit",
];

const timed = (name: string, samples: number[]): Measured => ({
  figure: { name, unit: "ms" },
  samples,
});

const measured = (
  name: string,
  unit: Figure["unit"],
  atMost: number,
  samples: number[],
): Measured => ({ figure: { name, unit, budget: { atMost } }, samples });

export const ui: Benchmark = {
  name: "ui",
  async measure() {
    const cluster = await startCluster({ agents: 0, env: bigClusterEnv });
    const { url } = cluster;
    const framework = new RawFramework(url, 8);
    const browser = await launchBrowser();
    try {
      await registerAgents(url);
      await launchTasks(framework);
      const all = await firstView(browser, url);
      const page = await browser.newPage({ viewport: DESKTOP });
      all.push(await change(page, url), await scrolling(page, url));
      await page.close();
      return [...all, await agentList(url), await idle(browser, cluster)];
    } finally {
      await browser.close();
      framework.close();
      await endEverything();
    }
  },
};

async function firstView(browser: Browser, url: string): Promise<Measured[]> {
  const [times, sizes]: number[][] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    const page = await browser.newPage({ viewport: DESKTOP });
    await page.goto(`${url}/ui/`, { waitUntil: "commit" });
    const shown = await page.waitForFunction(
      () =>
        document.querySelector(".health-states") &&
        document.querySelector(".feed") &&
        document.querySelector("canvas") &&
        performance.now(),
    );
    times.push(Number(await shown.jsonValue()));
    sizes.push(
      await page.evaluate(
        () =>
          performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0) /
          1_000,
      ),
    );
    await page.close();
  }
  return [
    measured("transferred for the first view, with its data", "kB", 130, sizes),
    timed("first view usable, with an empty cache", times),
  ];
}

async function change(page: Page, master: string): Promise<Measured> {
  const operator = new Operator({ master });
  const { agents } = await operator.records.search("agents", { limit: ROUNDS, state: ["active"] });
  const samples: number[] = [];
  await page.goto(`${master}/ui/agents`);
  await page.locator("[data-row]").first().waitFor();
  for (const { id: value } of agents) {
    const seen = page.waitForFunction(
      (id) => document.querySelector(`tr:has([href$="${id}"]) .killed`) && Date.now(),
      value,
    );
    await sleep(1_500);
    const startMs = Date.now();
    await operator.change({ type: "DEACTIVATE_AGENT", deactivate_agent: { agent_id: { value } } });
    samples.push(Number(await (await seen).jsonValue()) - startMs);
  }
  return timed("a call is sent → its change is visible", samples);
}

/** Each round scrolls 120 frames at 3,000 px a second, from another place in the list. */
async function scrolling(page: Page, url: string): Promise<Measured> {
  const rounds: number[][] = [];
  await page.goto(`${url}/ui/tasks`);
  await page.locator("[data-row]").first().waitFor();
  for (let round = 0; round < ROUNDS; round++) {
    await page.evaluate((part) => scrollTo(0, document.body.scrollHeight * part), round / ROUNDS);
    await sleep(1_000);
    rounds.push(
      await page.evaluate(async () => {
        const times = [];
        while (times.length <= 120) {
          scrollBy(0, 50);
          times.push(await new Promise(requestAnimationFrame));
        }
        return times.slice(1).map((time, at) => Math.round(time - times[at]));
      }),
    );
  }
  const long = [rounds.flat().filter((ms) => ms > 50).length];
  return {
    ...measured("scrolling 20,000 tasks: frames over 50 ms, of 600", "times", 0, long),
    facts: { "longest ms": Math.max(...rounds.flat()) },
  };
}

async function agentList(url: string): Promise<Measured> {
  const samples: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now();
    await succeed(rimrock(["agent", "list", "--master", url], PLAIN_NODE));
    samples.push(performance.now() - startMs);
  }
  return timed("rimrock agent list, from a checkout", samples);
}

async function idle(browser: Browser, cluster: TestCluster): Promise<Measured> {
  const cpuMs = (): number => {
    const [user, system] = readFileSync(`/proc/${cluster.pidOf("control-plane")}/stat`, "utf8")
      .split(" ")
      .slice(13)
      .map(Number);
    return (user + system) * 10;
  };
  for (const path of PAGES)
    await (await browser.newPage({ viewport: DESKTOP })).goto(`${cluster.url}/ui/${path}`);
  await sleep(5_000);
  const before = cpuMs();
  await sleep(IDLE_MS);
  return measured("the control plane's CPU for ten idle pages in ten browsers", "%", 2, [
    (100 * (cpuMs() - before)) / IDLE_MS,
  ]);
}
