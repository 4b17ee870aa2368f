/** A real Prometheus on a running cluster, with the alerts and the dashboard of the docs. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hostTable } from "../../../worker/durable/metrics/host-series.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

const prometheus = requirement("prometheus");
const ALERTS = join(ROOT, "docs/monitoring/alerts.yml");
const TASK_TRACE = "a".repeat(32);
const traceparent = (traceId: string) => `00-${traceId}-${"1".repeat(16)}-01`;
const poll = { timeout: 60_000, interval: 200 };

let url: string;
let router: string;
let agent: TestProcess;
let task: TestProcess;

const read = async (address: string) => (await fetch(address)).text();

function traced(traceId: string, ...args: string[]): TestProcess {
  return rimrock(args, { env: { RIMROCK_MASTER: url, TRACEPARENT: traceparent(traceId) } });
}

beforeAll(async () => {
  ({ url } = await startCluster({ agents: 0 }));
  router = `127.0.0.1:${await freePort()}`;
  const flags = ["--json", "--insecure-local", "--hostname", "new", "--router", router];
  agent = startAgent(url, newFolder(), flags);
  task = traced(
    TASK_TRACE,
    "run",
    "--name",
    "web",
    "--",
    "sh",
    "-c",
    "echo $TRACEPARENT; sleep 1000",
  );
  await until(() => task.out.length > 0, { what: () => textOf(task), withinMs: poll.timeout });
  const post = (path: string, body: object) =>
    fetch(url + path, { method: "POST", body: JSON.stringify(body) });
  const routed = { portDefinitions: [{ name: "http" }], rimrock: { hosts: ["shop.test"] } };
  await post("/services", { id: "shop", cmd: "true", instances: 0, ...routed });
  await post("/jobs", { name: "backup", cmd: "true", cpus: 0.1, mem: 32 });
  await post("/jobs/run?name=backup", {});
  await until(async () => (await read(`${url}/metrics`)).includes("job_last_success"), {
    what: () => "the job has succeeded",
    withinMs: poll.timeout,
  });
}, 120_000);

afterAll(endEverything);

test("the traces of run and exec reach their commands and the agent's log", async () => {
  const execTrace = "b".repeat(32);
  const exec = await succeed(traced(execTrace, "exec", "web", "--", "printenv", "TRACEPARENT"));
  expect([...task.out, ...exec.out]).toEqual([TASK_TRACE, execTrace].map(traceparent));
  const lineOf = (traceId: string) => () =>
    JSON.parse(agent.err.find((line) => line.includes(traceId)) ?? "{}");
  await expect
    .poll(lineOf(TASK_TRACE), poll)
    .toMatchObject({ trace_id: TASK_TRACE, state: "TASK_RUNNING" });
  await expect
    .poll(lineOf(execTrace), poll)
    .toMatchObject({ trace_id: execTrace, request_id: expect.any(String) });
});

describe.skipIf(prometheus.missing)(prometheus.title("Prometheus"), () => {
  const promtool = (args: string[], input = "") =>
    execFileSync("promtool", args, { input, encoding: "utf8" });

  test("the alerts fire when they should", () => {
    promtool(["check", "rules", ALERTS]);
    promtool(["test", "rules", join(ROOT, "test/e2e/monitoring/alerts.test.yml")]);
  });

  test("promtool accepts the metrics of the cluster, and an agent's own", async () => {
    const [{ port }] = JSON.parse(await read(`${url}/slaves`)).slaves;
    for (const origin of [url, `http://127.0.0.1:${port}`]) {
      await expect
        .poll(() => read(`${origin}/metrics`), poll)
        .toContain('hostname="new",state="running"} 1');
      promtool(["check", "metrics"], await read(`${origin}/metrics`));
    }
  });

  test("it discovers agents of both releases, and has data for every panel and alert", async () => {
    const script = join(newFolder(), "agent.mjs");
    writeFileSync(
      script,
      brotliDecompressSync(readFileSync(join(ROOT, "test/compat/releases/570e928-agent.mjs.br"))),
    );
    startProcess(process.execPath, [
      script,
      "--master",
      url,
      "--work-dir",
      newFolder(),
      "--containerizer",
      "process",
    ]);
    const update_quota = { quota_configs: [{ role: "web", limits: { cpus: { value: 1 } } }] };
    await fetch(`${url}/api/v1`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ type: "UPDATE_QUOTA", update_quota }),
    });
    const query = await startPrometheus();
    const visit = () => execFileSync("curl", ["-si", "-H", "Host: shop.test", router]).toString();
    await expect.poll(visit, poll).toMatch(/^HTTP\S+ 503/);
    await expect.poll(() => query("rimrock_agent_registered == 1"), poll).toHaveLength(2);

    const { panels } = JSON.parse(
      readFileSync(join(ROOT, "docs/monitoring/dashboard.json"), "utf8"),
    );
    const expressions: string[] = [...(readFileSync(ALERTS, "utf8").match(/rimrock_\w+/g) ?? [])];
    for (const { targets } of panels)
      for (const { expr } of targets)
        expressions.push(expr.replaceAll("$job", "rimrock").replaceAll("$__rate_interval", "1m"));
    const known = [...hostTable.values()].map(({ family }) => family.name);
    for (const expression of expressions) {
      // This cluster has no database.
      const [ofHistory] = /rimrock_history_\w+/.exec(expression) ?? [];
      if (ofHistory) expect(known).toContain(ofHistory);
      else
        await expect
          .poll(() => query(expression), { ...poll, message: expression })
          .toHaveProperty("0.value");
    }
  }, 120_000);
});

/** Returns a function that evaluates an expression. */
async function startPrometheus(): Promise<(query: string) => Promise<unknown[]>> {
  const [cwd, address] = [newFolder(), `127.0.0.1:${await freePort()}`];
  const http_sd_configs = [{ url: `${url}/metrics/targets`, refresh_interval: "1s" }];
  const scrape_configs = [{ job_name: "rimrock", scrape_interval: "1s", http_sd_configs }];
  writeFileSync(join(cwd, "config.yml"), JSON.stringify({ rule_files: [ALERTS], scrape_configs }));
  startProcess(
    "prometheus",
    ["--config.file=config.yml", "--storage.tsdb.path=data", `--web.listen-address=${address}`],
    { cwd },
  );
  return async (query) =>
    JSON.parse(await read(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`)).data
      .result;
}
