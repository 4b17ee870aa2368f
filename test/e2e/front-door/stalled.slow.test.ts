import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import { defined } from "../../../worker/std/assert.ts";
import { endEverything, startCluster } from "../harness.ts";

afterEach(endEverything);

const WORKERD_IDLE_MS = 5_000;

test("calls that wait while workerd stalls beyond its idle limit take effect once", async () => {
  const cluster = await startCluster({ agents: 0 });
  const names = ["a", "b", "c"];
  const listed = async (): Promise<{ frameworks: { name: string }[] }> =>
    JSON.parse(await (await fetch(`${cluster.url}/frameworks`)).text());
  // The front door keeps these connections.
  await Promise.all(names.map(listed));
  const workerd = defined(cluster.pidOf("control-plane"), "it runs");
  process.kill(workerd, "SIGSTOP");
  const calls = names.map((name) => {
    const framework_info = { user: "root", name, failover_timeout: 3_600 };
    return fetch(`${cluster.url}/api/v1/scheduler`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ type: "SUBSCRIBE", subscribe: { framework_info } }),
    });
  });
  await sleep(WORKERD_IDLE_MS + 100);
  process.kill(workerd, "SIGCONT");
  expect((await Promise.all(calls)).map(({ status }) => status)).toEqual([200, 200, 200]);
  expect((await listed()).frameworks.map(({ name }) => name).sort()).toEqual(names);
});
