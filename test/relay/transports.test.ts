/** What holds over both transports, from the agent's transport through the edge to the master. */
import { describe, expect, test, vi } from "vitest";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import { defined } from "../../worker/std/assert.ts";
import { Machine, revoke } from "../access/machine.ts";
import { linked } from "./linked.ts";

describe.each(["poll", "socket"] as const)("over a %s", (link) => {
  test("a command arrives once after idling, and after the loss of either object", async () => {
    const { plane, relay, commands, pass, drain, deployment, machine } = await linked(link);
    for (const disturb of [() => pass(400_000), () => relay.evict(), () => plane.master.evict()]) {
      await disturb();
      await drain();
      await pass(5_000);
      expect(commands.splice(0).map(({ type }) => type)).toEqual(["DRAIN"]);
      expect(plane.state.tables.command.size).toBe(0);
      const reactivate_agent = { agent_id: machine.sender.agent_id };
      await deployment.json("/api/v1", { body: { type: "REACTIVATE_AGENT", reactivate_agent } });
    }
  });

  test("an agent is unreachable 75 s after its last word, whatever it is sent meanwhile", async () => {
    const { machine, pass, drain } = await linked(link);
    await pass(130_000);
    expect(await machine.report()).toBe("ok");
    machine.network = "DOWN";
    await pass(50_000);
    await drain();
    await pass(24_000);
    expect(machine.row?.connection.state).toBe("CONNECTED");
    await pass(2_000);
    expect(machine.row?.connection.state).toBe("UNREACHABLE");
  });

  test("an operator's call is answered, and a piece for an ended call is refused", async () => {
    const { deployment, machine, commands, pass } = await linked(link);
    const asked = deployment.json(`/agent/${machine.agentId}/api/v1`, {
      body: { type: "GET_HEALTH" },
    });
    await pass(2_000);
    const piece = { ...machine.sender, call_id: commands[0]?.call?.call_id ?? "", sequence: 0 };
    const data = Buffer.from('"grüß\\n"');
    await machine.send("call-reply", { ...piece, status: 200, data, last: true });
    expect(await asked).toBe("grüß\n");
    expect(await machine.send("call-input", piece)).toMatchObject({
      error: { why: expect.stringContaining("410") },
    });
  });

  test("a relay collects an agent's metrics", async () => {
    const { plane, machine, commands, pass } = await linked(link);
    const { id, relayId } = defined(machine.row, "the machine has registered");
    const collected = plane.cluster.relay(relayId).agentMetrics(relayId, [id], 5_000);
    await pass(1_000);
    const piece = { ...machine.sender, call_id: commands[0]?.call?.call_id ?? "", sequence: 0 };
    await machine.send("call-reply", {
      ...piece,
      status: 200,
      data: Buffer.from("{}"),
      last: true,
    });
    expect(await collected).toEqual([[id, "{}"]]);
  });

  test("a machine speaks for no other, and a revocation cuts it off", async () => {
    const { deployment, machine, errors, pass } = await linked(link);
    const other = await Machine.joined(deployment);
    expect(await machine.report(other.sender)).toContain("403");
    expect(await machine.report({ session_id: `${other.keyId}/session-1` })).toBe("REGISTER_AGAIN");
    await pass(100_000);
    expect(await revoke(deployment, machine.keyId)).toBe(200);
    await pass(1_000);
    expect(errors).toEqual([{ code: "REGISTER_AGAIN" }]);
    expect(await machine.report()).toBe("REGISTER_AGAIN");
  });

  test("a machine over its limit learns how long to wait", async () => {
    const principalLimits = { ...defaultSettings.principalLimits, calls: 1 };
    const { machine } = await linked(link, { principalLimits });
    const send = () => machine.send("report", { ...machine.sender, report_number: 1 });
    let answer = await send();
    while (answer.ok) answer = await send();
    expect(answer.error).toMatchObject({
      why: expect.stringContaining("429"),
      waitMs: expect.any(Number),
    });
  });

  test("after an outage an idle agent gets an answer within half a minute", async () => {
    const { machine, relay, pass } = await linked(link);
    relay.evict();
    await pass(3_000);
    const nextPoll = vi.spyOn(machine, "poll");
    await pass(27_000);
    expect(nextPoll).toHaveBeenCalledOnce();
  });

  test("a report too long for a frame arrives", async () => {
    const { machine } = await linked(link);
    const ids = { framework_id: { value: "f" }, executor_id: { value: "e" } };
    const executor_messages = [{ ...ids, data: new Uint8Array(1_600_000) }];
    expect(await machine.report({ executor_messages })).toBe("ok");
  });
});
