/** How many rounds of requests the overview waits for. */
import { afterEach, expect, test, vi } from "vitest";
import { readSummary } from "../../worker/ui/pages/overview/summary.ts";
import { openProject } from "../frameworks/api/project.ts";
import { app } from "../frameworks/api/shell.ts";
import type { ScriptedCluster } from "../frameworks/support/cluster.ts";

afterEach(() => void vi.unstubAllGlobals());

/** Answers the requests of a round only when no more of them come. */
async function readInRounds(cluster: ScriptedCluster, { failing = "" } = {}) {
  const waiting: (() => Promise<void>)[] = [];
  const paths: string[] = [];
  vi.stubGlobal("fetch", (url: string) => {
    const path = url.replace(/\?.*/, "");
    paths.push(path);
    return new Promise((resolve) =>
      waiting.push(async () => {
        const { text, status } = await cluster.request("GET", url);
        resolve(new Response(text, { status: path === failing ? 503 : status }));
      }),
    );
  });
  const reading = readSummary();
  for (let rounds = 0; ; rounds++) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    if (waiting.length === 0) return { rounds, paths, summary: await reading };
    for (const answer of waiting.splice(0)) await answer();
  }
}

test("the summary of a healthy cluster takes two rounds, and starts no framework", async () => {
  const { cluster, apply } = await openProject();
  await apply(app("web", { cmd: "web" }));
  const { rounds, paths, summary } = await readInRounds(cluster);
  expect(summary).toMatchObject({ services: [{ id: "/shop/web" }], jobs: [], unchecked: [] });
  expect(summary.agents).not.toEqual([]);
  expect(rounds).toBe(2);
  expect(paths).not.toContain("/jobs");
});

test("services that cannot be read leave the rest of the summary", async () => {
  const { cluster, apply } = await openProject();
  await apply(app("web", { cmd: "web" }));
  const { summary } = await readInRounds(cluster, { failing: "/services" });
  expect(summary).toMatchObject({ services: [], unchecked: [expect.stringMatching(/services/)] });
});
