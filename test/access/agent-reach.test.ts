/** An agent speaks only for itself and its own tasks. */
import { expect, test, vi } from "vitest";
import { COMMAND_NUMBER_MAX } from "../../worker/core/agent/admission.ts";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import { defined } from "../../worker/std/assert.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { Machine, withTask } from "./machine.ts";

const RELAY = "/agent-link/v1/relay";
const openToAgents = () => TestDeployment.start({ openRealms: ["agents"] });

async function claiming(deployment: TestDeployment, agentId: string | undefined): Promise<Machine> {
  return new Machine(deployment, (await deployment.token({ kind: "join" })).token, { agentId });
}

test("an agent that joins later keeps id and tasks, and then nobody else can take the id", async () => {
  const deployment = await openToAgents();
  const machine = new Machine(deployment, undefined, { agentId: "old" });
  expect([await machine.register(withTask("t")), await machine.report()]).toEqual(["ok", "ok"]);
  const bound = Object.assign(await Machine.joined(deployment), { agentId: "old" });
  expect(await bound.register()).toContain("do not belong to agent old");
  machine.restart((await deployment.token({ kind: "join" })).token);
  expect(await machine.register(withTask("t"))).toBe("ok");
  expect(deployment.plane().state.index.tasksOfAgent("old")).toMatchObject([
    { state: "TASK_RUNNING" },
  ]);
  expect(await (await claiming(deployment, "old")).register()).toContain(
    "do not belong to agent old",
  );
  expect(await new Machine(deployment, undefined, { agentId: "old" }).register()).toContain(
    "has not joined",
  );
  expect(await machine.report()).toBe("ok");
});

test("a session id is worthless to other callers, and the relay needs no master to see that", async () => {
  const deployment = await openToAgents();
  const [machine, other] = [await Machine.joined(deployment), await Machine.joined(deployment)];
  const join = await deployment.token({ kind: "join" });
  const plane = deployment.plane();
  await machine.report();
  const { turns } = plane;
  const body = {
    ...machine.sender,
    poll_number: 1,
    acknowledged_command: 0,
    report_number: 1,
    call_id: "c",
    sequence: 0,
  };
  for (const verb of ["poll", "report", "call-reply", "call-input"]) {
    const path = `${RELAY}/relay-1/${verb}`;
    for (const as of [undefined, other.token, join.token, deployment.admin]) {
      expect(await deployment.status(path, { as, body })).toBe(403);
    }
    expect(
      await deployment.status(path, { body: { ...body, session_id: machine.row?.sessionId } }),
    ).toBe(409);
  }
  expect(plane.turns).toBe(turns);
  for (const verb of ["poll", "report"]) {
    plane.relay(defined(machine.row, "it has registered").relayId).evict();
    expect([403, 409]).toContain(
      await deployment.status(`${RELAY}/relay-1/${verb}`, { as: other.token, body }),
    );
  }
  expect(await machine.report()).toBe("ok");
});

test("a made-up relay name reaches no relay", async () => {
  const deployment = await openToAgents();
  const { token, sender } = await Machine.joined(deployment);
  const relay = vi.spyOn(deployment.plane(), "relay");
  for (const as of [token, undefined]) {
    expect(
      await deployment.status(`${RELAY}/relay-2/report`, {
        as,
        body: { ...sender, report_number: 1 },
      }),
    ).toBe(404);
  }
  expect(relay).not.toHaveBeenCalledWith("relay-2");
});

test("a machine without its checkpoint gets a new id, but never has two live agents", async () => {
  const deployment = await TestDeployment.start();
  const machine = await Machine.joined(deployment);
  const ids = [machine.agentId];
  for (const _ of [1, 2, 3]) {
    machine.restart();
    machine.agentId = undefined;
    expect(await machine.register(withTask("t"))).toContain(
      "an agent that reports existing tasks or executors must send the ID",
    );
    expect(await machine.register()).toBe("ok");
    ids.push(machine.agentId);
  }
  const agents = () =>
    deployment
      .plane()
      .state.tables.agent.rows()
      .map(({ id, connection }) => [id, connection.state]);
  expect(agents()).toEqual([
    [ids[2], "UNREACHABLE"],
    [ids[3], "CONNECTED"],
  ]);
  expect(await (await claiming(deployment, ids[2])).register()).toContain("do not belong to agent");
  machine.restart();
  machine.agentId = ids[2];
  expect(await machine.register()).toBe("ok");
  expect(agents()).toEqual([
    [ids[2], "CONNECTED"],
    [ids[3], "UNREACHABLE"],
  ]);
});

test("an agent changes neither a known framework nor another agent's task or command", async () => {
  const deployment = await TestDeployment.start();
  const plane = deployment.plane();
  const victim = await claiming(deployment, "victim");
  await victim.register(withTask("t"));
  await deployment.json("/kill-task", { body: { framework_id: "f", task_id: "t" } });
  const rows = () => {
    const { tables, index } = plane.state;
    return [tables.framework.get("f"), tables.task.get("f/t"), index.commandsOfAgent("victim")];
  };
  const before = rows();
  const number = BigInt(plane.state.index.commandsOfAgent("victim")[0]?.seq ?? 0);
  const own = withTask("own", "TASK_STAGING", number);
  const other = await claiming(deployment, "other");
  expect(
    await other.register({ ...own, tasks: [...own.tasks, ...withTask("t", "TASK_FAILED").tasks] }),
  ).toBe("ok");
  const status = {
    task_id: { value: "t" },
    state: "TASK_FAILED",
    uuid: new Uint8Array(16),
  } as const;
  const update = {
    framework_id: { value: "f" },
    status,
    latest_state: status.state,
    run_number: 7n,
  };
  expect(await other.report({ updates: [update] })).toBe("ok");
  plane.master.evict();
  await deployment.json("/api/v1", {
    body: { type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: other.sender.agent_id } },
  });
  expect(rows()).toEqual(before);
});

test("an agent that claims the highest command number locks no other agent out", async () => {
  const deployment = await TestDeployment.start();
  const machine = await Machine.joined(deployment);
  expect(await machine.register({ last_command: COMMAND_NUMBER_MAX })).toBe("ok");
  const other = await Machine.joined(deployment);
  expect(await other.register({ last_command: COMMAND_NUMBER_MAX + 1n })).toBe("ok");
  expect(await other.register({ last_command: COMMAND_NUMBER_MAX * 2n })).toContain("at most");
});

test.each([
  ["calls", 2],
  ["bytes", 300],
] as const)("an agent over its limit of %s waits, and the others do not", async (what, limit) => {
  const deployment = await TestDeployment.start({
    principalLimits: { ...defaultSettings.principalLimits, [what]: limit },
  });
  const [machine, other] = [await Machine.joined(deployment), await Machine.joined(deployment)];
  await Promise.all(Array.from({ length: 40 }, () => machine.report()));
  expect(await machine.send("report", { ...machine.sender, report_number: 1 })).toMatchObject({
    error: { code: "FAILED", why: expect.stringContaining(`too many ${what}`), waitMs: 1_000 },
  });
  expect(await other.report()).toBe("ok");
  await deployment.clock.runUntil(deployment.clock.nowMs + 1_000);
  expect(await machine.report()).toBe("ok");
});
