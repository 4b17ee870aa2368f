/** Programs that were written for Marathon, against a real cluster. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  endEverything,
  newFolder,
  startCluster,
  startProcess,
  succeed,
} from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";

const python = requirement("python-marathon");
const prometheus = requirement("prometheus");
const poll = { timeout: 60_000, interval: 100 };

let url: string;

const read = async (address: string) => JSON.parse(await (await fetch(address)).text());

beforeAll(async () => {
  ({ url } = await startCluster());
}, 120_000);

afterAll(endEverything);

test("Marathon's address leads a browser to the page of services", async () => {
  const { status, headers } = await fetch(`${url}/marathon`, { redirect: "manual" });
  expect([status, headers.get("Location")]).toEqual([302, `${url}/ui/services`]);
});

test.skipIf(python.missing)(
  python.title("python3-marathon manages apps and groups, and follows their events"),
  async () => {
    const program = "test/frameworks/marathon/python-client.py";
    await succeed(startProcess("/usr/bin/python3", [program, `${url}/marathon`]));
  },
  120_000,
);

test.skipIf(prometheus.missing)(
  prometheus.title("Prometheus discovers an app's task with its labels"),
  async () => {
    const app = { cmd: "exec sleep 1000", cpus: 0.01, mem: 32, labels: { team: "shop" } };
    await fetch(`${url}/v2/apps/watched`, { method: "PUT", body: JSON.stringify(app) });
    const tasks = async () => (await read(`${url}/v2/apps/watched/tasks`)).tasks;
    await expect.poll(tasks, poll).toMatchObject([{ state: "TASK_RUNNING" }]);
    const [{ id, host, ports }] = await tasks();

    const config = join(newFolder(), "prometheus.yml");
    const job = { job_name: "apps", marathon_sd_configs: [{ servers: [url] }] };
    writeFileSync(config, JSON.stringify({ scrape_configs: [job] }));
    const discover = async () => {
      const args = ["check", "service-discovery", "--timeout=1s", config, "apps"];
      return JSON.parse((await succeed(startProcess("promtool", args))).out.join(""));
    };
    const discoveredLabels = {
      __address__: `${host}:${ports[0]}`,
      __meta_marathon_app: "/watched",
      __meta_marathon_app_label_team: "shop",
      __meta_marathon_task: id,
    };
    await expect.poll(discover, poll).toMatchObject([{ discoveredLabels }]);
  },
  120_000,
);
