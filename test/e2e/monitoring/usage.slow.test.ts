import { afterEach, expect, test } from "vitest";
import { endEverything, killAndAwaitRestart, rimrock, startCluster, succeed } from "../harness.ts";

afterEach(endEverything);

/** Spins until the kernel has counted 0.2 s of user time for the shell. */
const BURN = `while read -r line </proc/$$/stat; set -- $line; shift 13; [ "$1" -lt 20 ]; do :; done`;

test("real tasks are measured, charted and priced, and their usage survives a kill", async () => {
  const cluster = await startCluster({ env: { RIMROCK_PRICES: "cpus=3600" } });
  const command = (name: string, ...words: string[]) =>
    rimrock([name, "--master", cluster.url, ...words]);
  const get = async (path: string) => (await fetch(cluster.url + path)).json();
  const tasks = async (query: string) =>
    (await get(`/events/search?${query}`)).events.map(({ task }) => task);
  const patience = { timeout: 60_000 };

  const long = command("run", "--name", "long", "--", "sleep", "600");
  await expect.poll(() => tasks("types=task.running"), patience).toHaveLength(1);
  const [{ id, framework }] = await tasks("types=task.running");
  await succeed(command("run", "--name", "short", "--", "sh", "-c", BURN));
  await expect
    .poll(async () => (await tasks("types=task.completed"))[0]?.used.cpu_seconds, patience)
    .toBeGreaterThan(0.18);

  const series = () =>
    get(`/series/task?${new URLSearchParams({ framework: framework.id, task: id })}`);
  await expect.poll(async () => (await series()).mem.at(-1), patience).toBeGreaterThan(0);
  expect((await get("/agents/search")).agents[0].measured.mem).toBeGreaterThan(0);
  long.child.kill("SIGINT");
  await expect.poll(() => tasks("types=task.completed"), patience).toHaveLength(2);

  const { allocated, used } = (await get("/history/usage")).total;
  await killAndAwaitRestart(cluster, "control-plane");
  await expect
    .poll(async () => (await get("/history/usage")).total, patience)
    .toMatchObject({ allocated, used });
  expect((await series()).used.mem_peak).toBeGreaterThan(0);
  const { out } = await succeed(command("usage", "--by", "role", "--since", "7d", "--csv"));
  expect(out.map((line) => line.split(",")[0])).toEqual(["role", "*", "total"]);
  expect(Number(out[2].split(",").at(-1))).toBeCloseTo(allocated.cpus);
});
