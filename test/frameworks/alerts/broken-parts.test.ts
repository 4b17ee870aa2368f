/** The control plane's full disk, and the faults that agents report about their machines. */
import { expect, onTestFinished, test, vi } from "vitest";
import { pagerDutyEvent } from "../../../worker/hooks/pagerduty.ts";
import { app } from "../api/shell.ts";
import { openShop, web } from "./shop.ts";

test("an object that cannot write fails /health, and comes first, until a write succeeds", async () => {
  const { cluster, status, alerts, operator } = await openShop([web()]);
  onTestFinished(() => void vi.restoreAllMocks());
  const tryWrite = vi.fn(async (_object: string) => {});
  cluster.site.ports.tryWrite = tryWrite;
  await cluster.restartMaster();
  const health = async () => (await cluster.request("GET", "/health")).status;
  await cluster.until(operator.runs.create({ command: "work", cpus: 100 }));
  await cluster.request("POST", "/marathon/v2/apps", app("/big", { cpus: 100 }));
  await cluster.advance(600_000);
  expect(JSON.stringify(await status())).toMatch(/claim\.impossible/);
  expect([await health(), tryWrite.mock.calls]).toEqual([200, []]);

  const hidden = new Error("internal error; reference = 1");
  const failOnce = async () => {
    const fetch = () => Promise.reject(hidden);
    vi.spyOn(cluster.plane.framework("services"), "stub").mockReturnValueOnce({ fetch });
    expect((await cluster.request("GET", "/services")).status).toBe(503);
  };
  // Such an error may have any cause, so only the trial write counts.
  await failOnce();
  expect(await health()).toBe(200);
  tryWrite.mockRejectedValue(hidden);
  await failOnce();
  await cluster.advance(30_000);
  await cluster.restartMaster();
  expect([await health(), await health()]).toEqual([503, 503]);
  expect(tryWrite).toHaveBeenLastCalledWith("services");
  expect(await status()).toMatchObject([
    { kind: "master.disk" },
    { about: { id: "/big" }, why: expect.stringContaining("until the control plane can save") },
  ]);

  tryWrite.mockResolvedValue();
  await cluster.advance(30_000);
  tryWrite.mockClear();
  await cluster.advance(600_000);
  expect([await health(), tryWrite.mock.calls]).toEqual([200, []]);
  const own = (await alerts()).filter(({ problem }) => problem === "master.disk");
  expect(own.map(({ type }) => type)).toEqual(["master.degraded", "master.recovered"]);
});

test("each fault of a machine has its own alert, which ends with the machine too", async () => {
  const { cluster, agent, alerts, status, rimrock, change, tasks } = await openShop([]);
  const report = async (name: string, why?: string) => {
    agent("south").setAttribute(`rimrock_fault.${name}`, why);
    await cluster.advance(5_000);
  };
  agent("south").setAttribute("rimrock_fault", "port,clock");
  await report("port", "Taken");
  await report("clock", "Late");
  await report("clock", "Later");
  expect((await status()).map(({ what, why }) => `${what}: ${why}`)).toEqual([
    "Agent south has lost a port: Taken",
    "The clock of agent south is wrong: Later",
  ]);
  await change(web());
  expect(tasks("web")).toHaveLength(2);
  await report("port", undefined);
  await rimrock("service delete /shop -y --force");
  await rimrock("agent gone south -y");
  const events = (await alerts()).filter(({ problem }) => problem);
  expect(events.map(({ type, problem }) => `${type} ${problem}`)).toEqual([
    "agent.fault_found agent.port",
    "agent.fault_found agent.clock",
    "agent.fault_cleared agent.port",
    "agent.fault_cleared agent.clock",
  ]);
  const keys = events.map((it) => {
    const delivery = { message: { ...it, text: "" }, clusterId: "c", types: ["alerts"] };
    return pagerDutyEvent(delivery).dedup_key;
  });
  expect([keys.slice(2), new Set(keys).size]).toEqual([keys.slice(0, 2), 2]);
});
