/** Work that release ab29c742 began continues on today's control plane and agent. */
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../agent/dev/bundle.mjs";
import { endEverything } from "../e2e/harness.ts";
import { BusyCluster, fillAndKill, HOST, STARTS } from "./busy-cluster.ts";
import { unpackArchive } from "./release-files.ts";

/** Texts for people that are made for each response, and are not stored. */
const isExplanation = (key: string, value: unknown): boolean =>
  key === "why" || (key === "reason" && String(value).includes(" "));
/** The tasks that had not started yet. */
const LATER_STARTS = { array5: 1, extract2: 2, report: 1, large1: 1, large2: 1 };

let cluster: BusyCluster;

afterEach(endEverything);

/** Compares the responses before the agent returns, and runs `check` after it has. */
async function upgrade(folder: string, check: () => Promise<void>): Promise<void> {
  const bundles = await bundleIntoCache();
  cluster = new BusyCluster(folder, {
    worker: join(bundles, "worker.mjs"),
    agent: join(bundles, "rimrock-agent.mjs"),
  });
  await cluster.startControlPlane();
  try {
    const answers: Record<string, object> = JSON.parse(
      // This warning has been reworded since.
      readFileSync(join(folder, "answers.json"), "utf8").replaceAll(
        "same role can",
        "same team can",
      ),
      (key, value) => (isExplanation(key, value) ? undefined : value),
    );
    for (const [path, answer] of Object.entries(answers))
      expect.soft(await cluster.request(path), path).toMatchObject(answer);
    await cluster.startAgent();
    await check();
  } finally {
    await cluster.killControlPlane();
  }
}

/** The service adds an "x" to this page, which is in its volume, at each start. */
function page(): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port: cluster.routerPort, headers: { host: HOST } };
    get(options, (response) => resolve(text(response))).on("error", reject);
  });
}

async function expectWorkToFinish(): Promise<void> {
  cluster.signal("finish");
  // A second retry first waits for 20 s of backoff.
  await expect
    .poll(() => cluster.request("/runs?state=live"), { timeout: 50_000 })
    .toMatchObject({ runs: [] });
  const runs: Record<string, unknown> = {};
  for (const { id, name } of (await cluster.request("/runs")).runs)
    runs[name] = await cluster.request(`/runs/${id}`);
  expect(runs).toMatchObject({
    array: { state: "FAILED", counts: { FINISHED: 4, FAILED: 1 } },
    gang: { state: "FINISHED" },
    large: { state: "FINISHED" },
    spent: { state: "FAILED" },
    unsent: { state: "FAILED", tasks: [{ exitCode: 4 }] },
    unseen: { state: "FAILED", tasks: [{ exitCode: 5 }] },
  });
  for (const name of ["extract", "report"])
    await expect
      .poll(() => cluster.request(`/jobs/history?name=${name}`))
      .toMatchObject({ runs: [{ state: "succeeded" }] });
  await expect.poll(() => cluster.request("/claims")).toMatchObject({ claims: [] });
  expect(await cluster.request("/slaves")).toMatchObject({
    slaves: [{ id: expect.stringMatching(/-S0$/), active: true }],
  });
}

test("a stored cluster and agent open whole, and retry the tasks that a reboot ended", async () => {
  await upgrade(unpackArchive("ab29c742-cluster"), async () => {
    await expectWorkToFinish();
    await expect.poll(page).toBe("xx");
    // The run "spent" has no retry left.
    const retried = { web: 2, array3: 3, array4: 2, gang1: 3, gang2: 3, extract1: 3 };
    expect(cluster.starts()).toEqual({ ...STARTS, ...LATER_STARTS, ...retried });
  });
});

test("an upgrade of control plane and agent restarts no task, and keeps a claim", async () => {
  await upgrade(await fillAndKill("ab29c742"), async () => {
    await expect
      .poll(() => cluster.request("/claims"))
      .toMatchObject({ claims: [{ count: 2, status: "HOLDING" }] });
    await expectWorkToFinish();
    await expect.poll(page).toBe("x");
    expect(cluster.starts()).toEqual({ ...STARTS, ...LATER_STARTS });
  });
});
