/** The Java driver's tests against a scripted master or agent. */
import type { ServerResponse } from "node:http";
import { hostname } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { version } from "../../../package.json";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { textOf } from "../../e2e/harness.ts";
import { java, type Puppet } from "./programs.ts";
import { startScriptedServer } from "./scripted-server.ts";

const agent_id = { value: "agent" };

export function testRareOrders(classPath: () => string, puppet: () => Puppet): void {
  test("an executor resends what is unacknowledged, even if one request cannot hold it", async () => {
    const agent = await startScriptedServer("executor", {
      type: "SUBSCRIBED",
      subscribed: {
        executor_info: { executor_id: { value: "e" } },
        framework_info: { user: "root", name: "f" },
        agent_info: { hostname: "h" },
      },
    });
    const executor = java(classPath(), ["Worker"], {
      MESOS_AGENT_ENDPOINT: agent.address,
      MESOS_FRAMEWORK_ID: "f",
      MESOS_EXECUTOR_ID: "e",
      MESOS_CHECKPOINT: "1",
    });
    onTestFinished(() => void executor.child.kill("SIGKILL"));
    const updates = () =>
      agent.calls
        .flatMap(({ subscribe, update }) => subscribe?.unacknowledged_updates ?? update ?? [])
        .map(({ status: { task_id, state, uuid = new Uint8Array() } }) => ({
          task_id,
          state,
          uuid,
        }));
    await expect.poll(() => executor.out).toContain("registered f");
    const [ids, data] = [[..."abcdefghij"], new Uint8Array(1_000_000)];
    for (const value of ids) {
      agent.send({
        type: "LAUNCH",
        launch: { task: { name: value, task_id: { value }, agent_id, data } },
      });
    }
    await expect.poll(updates).toHaveLength(ids.length);
    const [acknowledged, ...rest] = updates();
    agent.calls.length = 0;
    agent.send({ type: "ACKNOWLEDGED", acknowledged });
    agent.endStream();
    const finished = { task_id: { value: "j" }, state: "TASK_FINISHED" };
    await expect.poll(updates).toMatchObject([...rest, finished]);
    const tasks = agent.calls.flatMap(({ subscribe }) => subscribe?.unacknowledged_tasks ?? []);
    expect(tasks.map(({ name }) => name)).toEqual(ids.slice(1));
  });

  test("hides the responses to its own reconciliation until the real terminal update", async () => {
    const { scheduler, master, update, respond, count } = await withRunningTask();
    master.endStream();
    await expect.poll(() => count("RECONCILE")).toBe(1);
    respond("TASK_FINISHED");
    update({ state: "TASK_FINISHED", uuid: new Uint8Array(16) });
    await expect.poll(() => count("ACKNOWLEDGE")).toBe(1);
    // Late responses to repeated questions: the master has forgotten the task by now.
    respond("TASK_LOST");
    respond("TASK_LOST");
    master.endStream();
    await scheduler.sees("reregistered");
    await scheduler.sees("reregistered");
    expect(scheduler.updatesOf("a")).toEqual(["TASK_RUNNING", "TASK_FINISHED"]);
  });

  test("reports a lost task once, but also its kill and its return", async () => {
    const { scheduler, master, respond, count } = await withRunningTask();
    master.endStream();
    await expect.poll(() => count("RECONCILE")).toBe(1);
    respond("TASK_LOST");
    respond("TASK_LOST");
    master.send({ type: "FAILURE", failure: { agent_id } });
    await scheduler.sees("agent lost");
    await scheduler.run("kill a");
    respond("TASK_LOST");
    respond("TASK_RUNNING");
    await scheduler.sees("update a TASK_RUNNING REASON_RECONCILIATION");
    expect(scheduler.updatesOf("a").map((line) => line.split(" ")[0])).toEqual([
      ...["TASK_RUNNING", "TASK_LOST", "TASK_LOST", "TASK_RUNNING"],
    ]);
  });

  test("passes on the response to a question that the framework asked before a reconnection", async () => {
    const { scheduler, master, respond, count } = await withRunningTask();
    await scheduler.run("reconcile first");
    await expect.poll(() => count("RECONCILE")).toBe(1);
    master.endStream();
    await expect.poll(() => count("RECONCILE")).toBeGreaterThan(1);
    respond("TASK_RUNNING");
    await scheduler.sees("update a TASK_RUNNING REASON_RECONCILIATION");
  });

  test("does not take a late response about an ended task for one that reuses its ID", async () => {
    const { scheduler, master, update, respond, count } = await withRunningTask();
    master.endStream();
    await expect.poll(() => count("RECONCILE")).toBe(1);
    respond("TASK_LOST");
    const resources = ["cpus", "mem"].map((name) => ({ name, type: "SCALAR" as const }));
    const offer = { id: { value: "o" }, framework_id: { value: "f" }, agent_id, hostname: "h" };
    master.send({ type: "OFFERS", offers: { offers: [{ ...offer, resources }] } });
    await scheduler.run("launch a true");
    respond("TASK_LOST");
    update({ state: "TASK_RUNNING" });
    respond("TASK_RUNNING");
    await scheduler.sees("update a TASK_RUNNING REASON_RECONCILIATION");
    expect(scheduler.updatesOf("a")).toEqual([
      "TASK_RUNNING",
      "TASK_LOST REASON_RECONCILIATION",
      "TASK_RUNNING",
      "TASK_RUNNING REASON_RECONCILIATION",
    ]);
  });

  test("a replaced scheduler whose call fails first does not displace its successor", async () => {
    const { scheduler, master, count } = await withRunningTask();
    master.interceptions.push({
      type: "KILL",
      respond: (response) =>
        response.writeHead(400).end("The stream is not the current one", () => {
          // The event is behind more data than the driver reads at once.
          const data = new Uint8Array(100_000);
          const message = { agent_id, executor_id: { value: "e" }, data };
          for (let index = 0; index < 100; index++) master.send({ type: "HEARTBEAT", message });
          master.send({ type: "ERROR", error: { message: "Framework failed over" } });
          master.endStream();
        }),
    });
    await scheduler.run("kill a");
    await expect.poll(() => scheduler.process.out.join()).toMatch(/error |reregistered/);
    expect(count("SUBSCRIBE")).toBe(1);
    expect(scheduler.process.out).toContain("error Framework failed over");
  });

  test.each([
    [302, { Location: "/login?secret" }],
    [307, { Location: "/login?secret" }],
    [307, { Location: "/only-get?secret" }],
    [200, { "Content-Type": "text/html" }],
    [403, { "Content-Type": "text/html" }],
  ])("a kill outlasts an access proxy that responds with %i %j", async (status, headers) => {
    const { scheduler, master, count } = await withRunningTask();
    const respond = (response: ServerResponse) => response.writeHead(status, headers).end("<html>");
    master.interceptions.push({ type: "KILL", respond }, { type: "SUBSCRIBE", respond });
    await scheduler.run("kill a");
    await expect.poll(() => count("KILL")).toBe(1);
    const log = () => textOf(scheduler.process);
    await expect.poll(() => log().match(/Reconnecting: .*RIMROCK_HEADERS/g)).toHaveLength(2);
    expect(log()).not.toMatch(/secret|rejected/);
  });

  test.each([
    ["Browser Integrity Check", {}, "error code: 1010"],
    ["Bot Fight Mode", { "cf-mitigated": "challenge" }, "<html>"],
  ])("a kill outlasts Cloudflare's %s, which the log names", async (setting, headers, body) => {
    const { scheduler, master, count } = await withRunningTask();
    const respond = (response: ServerResponse) => response.writeHead(403, headers).end(body);
    master.interceptions.push({ type: "KILL", respond });
    await scheduler.run("kill a");
    await expect.poll(() => count("KILL")).toBe(1);
    await expect.poll(() => textOf(scheduler.process)).toContain(setting);
  });

  test("sends its host name and its version", async () => {
    const { master } = await withRunningTask();
    expect(master.calls[0]?.subscribe?.framework_info.hostname).toBe(hostname());
    expect([...master.userAgents]).toEqual([`rimrock-java/${version}`]);
  });

  async function withRunningTask() {
    const subscribed = { framework_id: { value: "f" } };
    const master = await startScriptedServer("scheduler", { type: "SUBSCRIBED", subscribed });
    const update = (facts: Omit<mesos.TaskStatus, "task_id">): void => {
      const status = { task_id: { value: "a" }, agent_id, ...facts };
      master.send({ type: "UPDATE", update: { status } });
    };
    const scheduler = puppet();
    await scheduler.register(master.address);
    update({ state: "TASK_RUNNING" });
    await scheduler.sees("update a TASK_RUNNING");
    return {
      scheduler,
      master,
      update,
      respond: (state: mesos.TaskState) => update({ state, reason: "REASON_RECONCILIATION" }),
      count: (type: string) => master.calls.filter((call) => call.type === type).length,
    };
  }
}
