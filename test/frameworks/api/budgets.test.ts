/** What users see of disruption budgets. */

import { expect, onTestFinished, test, vi } from "vitest";
import { TOTALS } from "../../../worker/api/totals.ts";
import * as sdk from "../../../worker/sdk/index.ts";
import { unfolded } from "../../support/status.ts";
import { app, openShell } from "./shell.ts";

async function open(agents: number) {
  const shell = await openShell({ agents, secure: true });
  const rimrock = async (line: string, token = shell.cluster.site.admin): Promise<string> => {
    const { out, err } = await shell.start(line, { environment: { RIMROCK_TOKEN: token } }).end();
    return (out + err).replace(/\s+/g, " ");
  };
  const tenant = await shell.cluster.token({ kind: "framework", principal: "ann", roles: ["a"] });
  return { ...shell, rimrock, tenant };
}

test("a budget beyond the cluster's limit is reported until there is room for it", async () => {
  // Room for two budgets.
  const total = vi.spyOn(TOTALS.claimBytes, "total", "get").mockReturnValue(750);
  onTestFinished(() => total.mockRestore());
  const { deploy, rimrock, tenant } = await open(1);
  const kept = (id: string) => app(id, { cpus: 0.1, instances: 2, rimrock: { keep: 1 } });
  await deploy(["/a", "/b"].map(kept));
  expect(await rimrock("status")).toContain("Nothing needs attention");
  const warning = "Its disruption budget does not protect it from preemption";
  await deploy(kept("/c"));
  expect(await rimrock("service wait /c")).toContain(warning);
  expect(await rimrock("service show c")).toContain(warning);
  expect(await rimrock("service show a")).not.toContain(warning);
  expect(unfolded(await rimrock("status"))).toMatch(/budget of 1 service is not enforced.* \/c/);
  expect(await rimrock("status", tenant)).not.toContain("budget");
  await deploy(app("/a", { cpus: 0.1, instances: 2 }));
  expect(await rimrock("status")).toContain("Nothing needs attention");
});

test("a drain's plan has the budgets of outside frameworks, and the drain follows it", async () => {
  const { cluster, rimrock, tenant } = await open(3);
  const scheduler = new sdk.Scheduler({
    master: cluster.url,
    credentials: { token: cluster.site.admin },
    transport: sdk.inProcessTransport((request) => cluster.site.edge.fetch(request)),
    framework: { user: "", name: "kafka", roles: ["lab"], capabilities: [{ type: "MULTI_ROLE" }] },
  });
  const used = new Set<string>();
  let onLaunched = (): void => {};
  const launched = new Promise<void>((resolve) => (onLaunched = resolve));
  const ran = (async () => {
    for await (const event of scheduler.subscribe()) {
      for (const offer of new sdk.ClaimOffers().collect(event).others) {
        const { hostname } = offer;
        if (used.has(hostname)) continue;
        used.add(hostname);
        const task = {
          ...{ name: "broker", task_id: { value: hostname } },
          resources: sdk.takeResources(offer.resources, { cpus: 1, mem: 64 }).taken,
          command: { value: "serve" },
          rimrock_terms: { budget: "brokers" },
        };
        await scheduler.launch(offer, [task]);
        if (used.size === 3) onLaunched();
      }
    }
  })();
  await cluster.until(Promise.race([launched, ran]));
  await cluster.advance(1_000);
  expect(cluster.tasks()).toHaveLength(3);
  await cluster.until(scheduler.claim([], { budgets: [{ key: "brokers", keep: 2 }] }));
  await cluster.advance(1_000);
  const head = "BUDGET FRAMEWORK KEEP HEALTHY STOPPING DETAILS";
  expect(await rimrock("agent drain agent-1 --plan")).toContain(
    `${head} brokers kafka 2 3 1 The budget allows this.`,
  );
  const waits = "Only 1 healthy task would be left, and the budget keeps 2, so the drain waits";
  expect(await rimrock("agent drain agent-1 agent-2 --plan")).toContain(`2 3 2 ${waits}`);
  expect(await rimrock("agent drain agent-1 agent-2 --plan --now")).toContain("--now does not");
  expect(JSON.parse(await rimrock("agent drain agent-1 --plan --json")).budgets).toMatchObject([
    { key: "brokers", keep: 2, healthy: 3, healthy_on_agents: 1 },
  ]);
  const path = `/budgets?agent=${cluster.agents[0]?.id}`;
  const hidden = await cluster.request("GET", path, undefined, { token: tenant });
  expect(hidden.json).toEqual({ budgets: [], count: 0 });
  expect(await rimrock("agent drain agent-1 agent-2")).toContain(`'brokers' of kafka: ${waits}`);
  await cluster.advance(30_000);
  expect(cluster.tasks()).toHaveLength(2);
  await cluster.until(scheduler.teardown());
  await ran;
});
