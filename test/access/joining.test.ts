/** How a machine gets its key accepted, and tokens for it. */
import { afterEach, expect, test, vi } from "vitest";
import { newMachineKey, signChallenge } from "../../agent/host/link/machine-key.ts";
import { realms } from "../../worker/api/realms.ts";
import { newRootSecret } from "../../worker/auth/keys.ts";
import { agentAttributes } from "../../worker/core/facts/agent.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { defined } from "../../worker/std/assert.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { Machine, revoke } from "./machine.ts";

afterEach(() => vi.useRealTimers());

const TOKEN = "/agent-link/v1/token";
const text = (name: string, value: string) => ({ name, type: "TEXT", text: { value } }) as const;
const setEdgeAhead = (ms: number) => vi.setSystemTime(vi.getRealSystemTime() + ms);

test("a machine joins once, and the list and the audit log name it", async () => {
  const deployment = await TestDeployment.start();
  expect(await new Machine(deployment).register()).toMatch(/has not joined.*--join/);
  const { id, token } = await deployment.token({ kind: "join" });
  const machine = new Machine(deployment, token);
  expect([await machine.register(), await machine.report()]).toEqual(["ok", "ok"]);
  expect((await deployment.json("/tokens")).tokens).toMatchObject([
    { id, uses_left: 0 },
    { kind: "agent", form: "key", machine: "rack1-07", agent_id: machine.agentId, joined_with: id },
  ]);
  expect(deployment.plane().state.tables.audit.rows().slice(1)).toMatchObject([
    { call: "AGENT_JOIN", credential: id, changes: [{ after: "rack1-07" }] },
    { call: "AGENT_REGISTER", changes: [{ after: machine.agentId }] },
  ]);
  expect(await new Machine(deployment, token).register()).toContain("has no uses left");
  await revoke(deployment, id);
  expect(await new Machine(deployment, token).register()).toContain("token was revoked");
  setEdgeAhead(7_200_000);
  expect(await new Machine(deployment, token).register()).toContain("has expired");
  machine.restart(token);
  expect(await machine.register()).toBe("ok");
});

test("only a join token of the same cluster admits a machine, and its key counts only there", async () => {
  const deployment = await TestDeployment.start();
  await deployment.json("/clusters", { body: { name: "b" } });
  const { token } = await deployment.token({ kind: "join" }, "/c/b");
  expect(await new Machine(deployment, token).register()).toContain("is not valid for the cluster");
  expect(await new Machine(deployment, deployment.admin).register()).toContain("403");
  const machine = new Machine(deployment, token, { prefix: "/c/b" });
  expect([await machine.register(), await machine.report()]).toEqual(["ok", "ok"]);
  machine.prefix = "";
  expect(await machine.register()).toContain("another cluster");
});

test("machines that race for the last use get it once", async () => {
  const deployment = await TestDeployment.start();
  const { token } = await deployment.token({ kind: "join", uses: 2 });
  const outcomes = await Promise.all(
    [1, 2, 3, 4].map(() => new Machine(deployment, token).register()),
  );
  expect(outcomes.filter((outcome) => outcome === "ok")).toHaveLength(2);
});

test.each([{ attributes: "rack" }, { attributes: "a:{x}" }, { name_pattern: "rack[12]" }])(
  "a join token that no machine could meet is refused (%#)",
  async (terms) => {
    const deployment = await TestDeployment.start();
    await expect(deployment.token({ kind: "join", ...terms })).rejects.toThrow(/^400/);
  },
);

test("a join token may fix an attribute that is too large for a number, and so is text", async () => {
  const deployment = await TestDeployment.start();
  const attributes = `a:${"9".repeat(400)}`;
  const { id } = await deployment.token({ kind: "join", attributes });
  expect((await deployment.json("/tokens")).tokens).toMatchObject([{ id, attributes }]);
});

test("name and fixed attributes hold at the join and at every registration", async () => {
  const deployment = await TestDeployment.start();
  const { token } = await deployment.token({
    kind: "join",
    name_pattern: "rack1-*",
    attributes: "rack:r1",
  });
  const wrongRack = { attributes: [text("rack", "r1"), text("rack", "r2")] };
  expect(await new Machine(deployment, token, { hostname: "db" }).register()).toContain(
    "'rack1-*'",
  );
  expect(await new Machine(deployment, token, wrongRack).register()).toContain(
    "Remove 'rack' from",
  );
  const machine = new Machine(deployment, token, { attributes: [text("os", "linux")] });
  expect(await machine.register()).toBe("ok");
  expect(machine.row && agentAttributes(machine.row)).toEqual([
    text("os", "linux"),
    text("rack", "r1"),
  ]);
  expect(await Object.assign(machine, wrongRack).register()).toContain("Remove 'rack' from");
  Object.assign(machine, { attributes: [], hostname: "rack1-08", agentId: undefined });
  expect(await machine.register()).toContain("are for 'rack1-07'");
});

test("a signed challenge works once, for a minute, and only with the right key", async () => {
  const deployment = await TestDeployment.start();
  const key = defined((await Machine.joined(deployment)).key, "it has a key");
  const ask = async (signed?: link.SignedChallenge) => {
    const body = encodeJson("rimrock.link.TokenRequest", { signed });
    return JSON.parse(await (await deployment.request(TOKEN, { body })).text());
  };
  setEdgeAhead(1_000);
  const calls = deployment.rpcs.length;
  const { challenge } = await ask();
  const signed = signChallenge(key, challenge);
  const foreign = signChallenge(newMachineKey(), challenge);
  expect((await ask({ ...signed, signature: foreign.signature })).code).toBe("CREDENTIALS_WRONG");
  expect((await ask({ ...signed, public_key: new Uint8Array(3) })).code).toBe("CREDENTIALS_WRONG");
  expect((await ask(signChallenge(key, "made up"))).code).toBe("CHALLENGE");
  setEdgeAhead(62_000);
  expect((await ask(signed)).code).toBe("CHALLENGE");
  expect(deployment.rpcs).toHaveLength(calls);
  setEdgeAhead(1_000);
  expect((await ask(foreign)).code).toBe("KEY_UNKNOWN");
  expect((await ask(signed)).lifetime_seconds).toBe(3_600);
  deployment.plane().master.evict();
  deployment.newEdge();
  expect((await ask(signed)).code).toBe("CHALLENGE");
});

test("a machine renews its token ahead of time, after its expiry, and after a new root secret", async () => {
  const deployment = await TestDeployment.start();
  const machine = await Machine.joined(deployment);
  const first = machine.token;
  machine.monotonicMs = 1_800_000;
  setEdgeAhead(1_800_000);
  machine.fault = (path) => path === TOKEN;
  expect(await machine.report()).toBe("ok");
  machine.fault = () => false;
  while (machine.token === first) {
    machine.monotonicMs += 60_000;
    expect(await machine.report()).toBe("ok");
  }
  // The machine was suspended, so its own clock has stood still.
  setEdgeAhead(86_400_000);
  expect(await machine.report()).toBe("ok");
  setEdgeAhead(86_401_000);
  deployment.secrets = [newRootSecret()];
  deployment.newEdge();
  expect(await machine.report()).toBe("ok");
});

test("a joined machine keeps its agent while the deployment has no secret, and afterwards", async () => {
  const deployment = await TestDeployment.start({ openRealms: realms });
  const machine = await Machine.joined(deployment);
  const { agentId } = machine;
  for (const secrets of [[], deployment.secrets]) {
    deployment.secrets = secrets;
    deployment.newEdge();
    machine.restart();
    expect([await machine.register(), await machine.report(), machine.agentId]).toEqual([
      "ok",
      "ok",
      agentId,
    ]);
  }
});

test("logins with unknown keys slow their address, and no other", async () => {
  const deployment = await TestDeployment.start();
  setEdgeAhead(0);
  const { challenge } = Object(await (await deployment.request(TOKEN, { body: {} })).json());
  const body = encodeJson("rimrock.link.TokenRequest", {
    signed: signChallenge(newMachineKey(), challenge),
  });
  const from = (address: string) =>
    deployment.status(TOKEN, { body, headers: { "CF-Connecting-IP": address } });
  for (let n = 0; n < 100; n++) expect(await from("203.0.113.1")).toBe(401);
  expect([await from("203.0.113.1"), await from("203.0.113.2")]).toEqual([429, 401]);
});

test("the audit log names who sent a change to an agent, once a minute, and omits reads", async () => {
  const deployment = await TestDeployment.start();
  const machine = new Machine(deployment, (await deployment.token({ kind: "join" })).token);
  await machine.register();
  const { id } = await deployment.token({ kind: "operator", principal: "ops" });
  const { cluster, state } = deployment.plane();
  const agentId = defined(state.tables.agent.rows()[0], "it has registered").id;
  const call = "LAUNCH_NESTED_CONTAINER_SESSION";
  for (const type of [call, call, "READ_FILE"] as const) {
    await cluster.master.relayOf(agentId, { proof: { type: "STORED", id } }, type);
  }
  for (const kind of ["CHANGE", "READ", "CHANGE"] as const) {
    const audit = { call: "PORT_FORWARD", kind, ...(kind === "CHANGE" && { target: "task t" }) };
    await cluster.master.relayOf(agentId, { proof: { type: "STORED", id } }, call, audit);
  }
  expect((await deployment.json("/audit?limit=3")).entries).toMatchObject([
    { call: "PORT_FORWARD", changes: [{ subject: `task t on agent ${agentId}` }] },
    { call, principal: "ops", credential: id, changes: [{ subject: `agent ${agentId}` }] },
    { call: "CREATE_TOKEN" },
  ]);
});
