/** The objects of a second cluster: how they find each other, and how they end. */

import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { realms } from "../../../worker/api/realms.ts";
import { createApp } from "../../../worker/http/app.ts";
import { clusterOfObject, directoryOf, type Env, stubsOf } from "../../../worker/objects/env.ts";
import { clusterOf } from "../../../worker/objects/stubs.ts";
import { CLUSTER_DELETED } from "../../../worker/ports/backup.ts";
import { mergerId } from "../../../worker/ports/merging.ts";
import { ClusterDeleted } from "../../../worker/ports/ports.ts";
import type { RelayId } from "../../../worker/protocol/ids.ts";
import { masterStub } from "../cluster.ts";
import { resetObjects } from "../reset-objects.ts";

afterEach(resetObjects);

const bindings = env as unknown as Env;
const relayId = "relay-1" as RelayId;
const framework_id = { value: "unknown" };
const sender = { agent_id: { value: "a" }, session_id: "first" };

/** A cluster with one agent, behind an edge of its own: the Worker's would remember the listing. */
async function begin() {
  const directory = directoryOf(bindings);
  const cluster = (id: string) => clusterOf(stubsOf(bindings, id), { hasAddress: true });
  const app = createApp(
    { directory, cluster },
    { secrets: [], openRealms: realms, version: "1.12.0" },
  );
  const send = async (path: string, body?: object, method = "POST") => {
    const answer = await app.request(path, {
      method,
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    const text = await answer.text();
    expect(answer.status, text).toBe(200);
    return JSON.parse(text || "{}");
  };
  await directory.change({
    type: "CREATE_CLUSTER",
    cluster: { name: "blue", id: "blue~1", hosts: [] },
  });
  const register = (session_id: string) =>
    send("/c/blue/agent-link/v1/register", {
      protocol_version: 1,
      session_id,
      ip: "192.0.2.1",
      version: "1",
      agent_info: { hostname: "a", id: sender.agent_id },
    });
  const report = () =>
    send("/c/blue/agent-link/v1/relay/relay-1/report", { ...sender, report_number: 1 });
  await register(sender.session_id);
  await report();
  return { blue: cluster("blue~1"), directory, send, register, report };
}

/** The id as the platform gives it to an object that its alarm wakes. */
function nameless(kind: "MASTER" | "RELAY", name: string): DurableObjectId {
  return env[kind].idFromString(env[kind].idFromName(name).toString());
}

test("a second cluster's master and relay find each other, also without their names", async () => {
  const { blue, register, report } = await begin();
  const nameOf = (kind: "MASTER" | "RELAY", name: string) =>
    runInDurableObject(bindings[kind].get(nameless(kind, name)), (_, { id }) => id.name);
  // A call that is still on its way may wake one of them by name.
  do await abortAllDurableObjects();
  while ((await nameOf("MASTER", "blue~1")) ?? (await nameOf("RELAY", "blue~1/relay-1")));
  // Only its own master confirms the report, and only that master's call ends the poll.
  await report();
  const poll = blue
    .relay(relayId)
    .poll(relayId, { ...sender, poll_number: 1, acknowledged_command: 0n });
  await register("next");
  expect(await poll).toEqual({ type: "REFUSED", code: "REGISTER_AGAIN" });
});

test("without a name or a stored id, only the default cluster's objects know their cluster", () =>
  runInDurableObject(masterStub(), (_, { storage }) => {
    const of = (kind: "MASTER" | "RELAY", name: string) =>
      clusterOfObject({ id: nameless(kind, name), storage }, bindings, kind);
    expect([of("MASTER", "default"), of("RELAY", "default/relay-7")]).toEqual([
      "default",
      "default",
    ]);
    expect(() => of("MASTER", "blue~1")).toThrow("its cluster is unknown");
    expect(() => of("RELAY", "blue~1/relay-1")).toThrow("its cluster is unknown");
  }));

test("a deleted cluster's objects are empty, and late calls do not bring them back", async () => {
  const { blue, directory, send } = await begin();
  const merger = () => stubsOf(bindings, "blue~1").relay(mergerId(0));
  const revive = { type: "SCHEDULER_CALL", call: { type: "REVIVE", framework_id } } as const;
  expect(await merger().merge({}, revive)).toMatchObject({ reply: { type: "REFUSED" } });
  expect((await directory.relaysOf("blue~1")).toSorted()).toEqual([mergerId(0), relayId]);
  await blue.framework("runs").stage({ digest: "d", records: "[]" });
  await send("/clusters/blue", undefined, "DELETE");
  await expect(blue.master.passwordOf({}, "")).rejects.toThrow(ClusterDeleted);
  // A relay refuses only if it has lost its stored cluster id.
  await expect(blue.relay(relayId).callerHungUp(relayId, "")).rejects.toThrow(ClusterDeleted);
  await expect(async () => await merger().merge({}, revive)).rejects.toThrow(CLUSTER_DELETED);
  for (const object of [
    bindings.MASTER.getByName("blue~1"),
    bindings.FRAMEWORK.getByName("blue~1/runs"),
  ]) {
    const left = await runInDurableObject(object, async (_, { storage }) => [
      ...storage.kv.list(),
      ...storage.sql.exec("SELECT name FROM sqlite_master WHERE name NOT GLOB '_cf_*'"),
      await storage.getAlarm(),
    ]);
    expect(left).toEqual([null]);
  }
  expect(await directory.relaysOf("blue~1")).toEqual([]);
});
