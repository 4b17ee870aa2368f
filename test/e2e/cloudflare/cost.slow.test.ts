import { afterEach, expect, test } from "vitest";
import { listPrice } from "../../../worker/protocol/cloudflare/billing.ts";
import type { CostReport } from "../../../worker/protocol/records/cost.ts";
import { RawFramework } from "../../bench/raw-framework.ts";
import { meteredCopy } from "../../bench/scale/metered-copy.ts";
import {
  endEverything,
  killAndAwaitRestart,
  ROOT,
  rimrock,
  startCluster,
  succeed,
  until,
} from "../harness.ts";

afterEach(endEverything);

const patience = { timeout: 60_000, interval: 200 };

test("the cluster's counts agree with an independent meter, and survive a crash", async () => {
  const root = meteredCopy(ROOT);
  await succeed(rimrock(["--version"], { root }));
  const cluster = await startCluster({ root });
  const get = async (path: string) => (await fetch(cluster.url + path)).json();
  const report = (): Promise<CostReport> => get("/cost");
  const command = (name: string, ...words: string[]) =>
    succeed(rimrock([...name.split(" "), "--master", cluster.url, ...words]));
  /** What the meter has seen and the cluster has not counted. */
  const uncounted = async () => {
    const { counted } = await report();
    const meter = await get("/meter");
    const objectRequests = meter.objectRequests - meter.directoryRequests;
    return {
      workerRequests: meter.workerRequests - counted.worker_requests,
      objectRequests: Math.round((objectRequests - counted.object_requests) * 10),
      rowsWritten: Math.round(meter.rowsWritten - counted.rows_written),
    };
  };
  /** Asking also keeps the objects in memory, where their counts are exact. */
  const whileAsking = async (work: Promise<unknown>): Promise<void> => {
    let isDone = false;
    const done = work.finally(() => {
      isDone = true;
    });
    await expect.poll(async () => (await report()) && isDone, patience).toBe(true);
    await done;
  };

  // The framework's first write creates its table, which only the meter counts.
  await command("job create", "first", "--schedule", "@yearly", "--", "true");
  expect((await report()).counted.rows_written).toBeLessThan(500);
  let before = await uncounted();
  await until(
    async () => {
      const earlier = before;
      before = await uncounted();
      return JSON.stringify(earlier) === JSON.stringify(before);
    },
    { what: () => "the cluster is quiet" },
  );
  await whileAsking(command("run", "--", "true"));
  await whileAsking(command("job create", "often", "--schedule", "@yearly", "--", "true"));
  await whileAsking(command("job run", "often"));
  for (const path of ["/health", "/nothing", "/services", "/state", "/metrics"])
    await (await fetch(cluster.url + path)).text();
  await expect.poll(uncounted, patience).toEqual(before);
  const { objects } = await report();
  for (const name of ["master", "relay-1", "jobs"])
    expect(objects.find((it) => it.name === name)?.counted.object_requests).toBeGreaterThan(1);

  // The local proxy passes on calls whose headers differ. Most then go through a merger, whose
  // batches are billed too.
  const client = new RawFramework(cluster.url, 64);
  await client.subscribe(["*"]);
  const offer_ids = (await client.takeOffers(1)).map((value) => ({ value }));
  const decline = (agent: string) =>
    client.call({ type: "DECLINE", decline: { offer_ids } }, { "User-Agent": agent });
  await whileAsking(Promise.all(Array.from({ length: 2_000 }, (_, at) => decline(`raw/${at}`))));
  const declines = async () =>
    (await report()).causes.find((it) => it.description === "DECLINE calls of framework 'raw'");
  const { worker_requests, object_requests } = (await declines()).counted;
  expect(worker_requests).toBe(2_000);
  expect(object_requests).toBeGreaterThan(2_000);
  await expect.poll(uncounted, patience).toEqual(before);
  // The local proxy merges these, but Cloudflare would bill each.
  await whileAsking(Promise.all(Array.from({ length: 500 }, () => decline("raw"))));
  expect((await declines()).counted.worker_requests).toBe(2_500);
  expect((await uncounted()).workerRequests).toBeLessThan(before.workerRequests - 250);
  const { out, err } = await command("cost");
  expect(out.join("\n")).toMatch(/largest cause +DECLINE calls of framework 'raw'\n.*SUPPRESS/);
  expect(err.join()).toContain("the counts cover only");
  const listed = await command("cost", "-o", "{{.kind}}");
  expect(listed.out[0]).toBe("framework");
  client.close();

  const { since, counted } = await report();
  await killAndAwaitRestart(cluster, "control-plane");
  await expect.poll(async () => (await report()).since, patience).toBe(since);
  // What is stored is off by at most a step: about an eighth of all usage.
  const stored = (await report()).causes.find((it) => it.description.startsWith("DECLINE"));
  const off = Math.abs((stored?.counted.worker_requests ?? 0) - 2_500);
  expect(listPrice({ worker_requests: off, object_requests: off })).toBeLessThan(
    listPrice(counted) / 7,
  );
  expect((await fetch(`${cluster.url}/cost?hours=25`)).status).toBe(400);
});
