/** Marathon's API with much data, and at its limits. */
import { expect, test } from "vitest";
import {
  bodyOf,
  lazyList,
  lazyRecord,
  piecesOf,
} from "../../../worker/frameworks/services/marathon/lazy-json.ts";
import { startCluster } from "../support/cluster.ts";
import type { TestTask } from "../support/task.ts";

test("a long list is written only as far as it is read", async () => {
  const items = Array.from({ length: 10_000 }, (_, index) => `${index} 😀`.padEnd(100));
  let shown = 0;
  const list = lazyList(items, (item) => {
    shown++;
    return item;
  });
  const body = bodyOf(piecesOf(lazyRecord({ list, absent: undefined, empty: lazyRecord({}) })));
  await new Promise(setImmediate);
  expect(shown).toBeLessThan(1_000);
  expect(await new Response(body).json()).toEqual({ list: items, empty: {} });
});

test("a definition of 1 MB is kept whole, and a larger one is refused", async () => {
  const cluster = await startCluster();
  const labelsOf = (length: number) =>
    Object.fromEntries(Array.from({ length }, (_, index) => [`l${index}`, "é".repeat(5_000)]));
  const put = (count: number) =>
    cluster.request("PUT", "/v2/apps/big", { cmd: "./x", labels: labelsOf(count) });
  expect((await put(100)).status).toBe(201);
  expect(await put(200)).toMatchObject({ status: 422, text: expect.stringContaining("limit") });
  cluster.restartFramework();
  const { app } = (await cluster.request("GET", "/v2/apps/big")).json;
  expect(app.tasksRunning).toBe(1);
  expect(app.labels).toEqual(labelsOf(100));
});

test("the 101st deployment is refused", async () => {
  const cluster = await startCluster({ agents: 0 });
  const create = (index: number) => cluster.request("PUT", `/v2/apps/a${index}`, { cmd: "./x" });
  for (let index = 0; index < 100; index++) expect((await create(index)).status).toBe(201);
  expect((await create(100)).status).toBe(409);
});

test("a wipe answers when the task has ended, or with 503 after 30 s", async () => {
  const cluster = await startCluster();
  const statuses: number[] = [];
  const wipe = async (id: string) => {
    await cluster.request("PUT", `/v2/apps/${id}`, { cmd: "./x", rimrock: { drainSeconds: 0 } });
    const killed = new Promise<TestTask>((resolve) => {
      cluster.onKill = resolve;
    });
    const request = new Request(`${cluster.url}/v2/apps/${id}/tasks?wipe=true`, {
      method: "DELETE",
    });
    const answered = Promise.resolve(cluster.site.edge.fetch(request)).then(({ status }) =>
      statuses.push(status),
    );
    return { task: await cluster.until(killed), answered };
  };
  const slow = await wipe("slow");
  await cluster.advance(15_000);
  expect(statuses).toEqual([]);
  slow.task.end("TASK_KILLED");
  await cluster.until(slow.answered);
  const stuck = await wipe("stuck");
  await cluster.advance(30_000);
  await cluster.until(stuck.answered);
  expect(statuses).toEqual([200, 503]);
});
