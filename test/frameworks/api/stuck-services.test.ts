/** A service that only a person can free says so, with a command that works. */

import { expect, test } from "vitest";
import { unfolded } from "../../support/status.ts";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

const WAITS = { unreachableStrategy: "disabled" };
const NO_OVERLAP = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };

async function loseMachineOf(fields) {
  const { cluster, deploy, start } = await openShell({ agents: 2 });
  await deploy(app("db", fields));
  const service = async () => (await cluster.request("GET", "/services/service?id=db")).json;
  const [{ agent_id }] = (await service()).instances;
  cluster.agents.find(({ id }) => id === agent_id).disconnect();
  await cluster.advance(100_000);
  cluster.restartFramework();
  await cluster.advance(600_000);
  const events = async (verb = "stuck") =>
    (await cluster.request("GET", `/events/search?types=service.${verb}`)).json.events;
  return { cluster, service, events, rimrock: (line) => start(line).end() };
}

test.each([
  ["with a volume", WITH_VOLUME],
  ["that is a set", { rimrock: { set: {} } }],
  ["that waits for its machine", WAITS],
  ["with at most one copy", { ...WAITS, ...NO_OVERLAP }],
])("one command from the event and from `status` frees a service %s", async (_, fields) => {
  const { cluster, service, events, rimrock } = await loseMachineOf(fields);
  const [{ definition }] = await events();
  expect(unfolded((await rimrock("status")).out)).toContain(definition.message);
  const freed = await rimrock(`${definition.message.split(": rimrock ")[1]} --yes`);
  expect(freed.code, freed.err).toBe(0);
  await cluster.advance(10_000);
  expect((await service()).counts.ready).toBe(1);
  expect(await events()).toHaveLength(1);
  await cluster.advance(100_000);
  expect(await events("recovered")).toHaveLength(1);
});

test.each([{}, { rimrock: { set: { replaceAfterSeconds: 300 } } }])(
  "a service that is replaced by itself is never stuck: %j",
  async (fields) => {
    const { service, events } = await loseMachineOf(fields);
    expect([await events(), (await service()).counts.ready]).toEqual([[], 1]);
    expect(await events("recovered")).toEqual([]);
  },
);

test("an instance that its agent cannot reach is reported once, with the cause", async () => {
  const { cluster, deploy, start } = await openShell();
  await deploy(app("web"));
  for (const unreachable of ["restart Docker", "restart Docker"]) {
    cluster.tasks()[0].report({ rimrock: { unreachable } });
    await cluster.advance(5_000);
  }
  const { events } = (await cluster.request("GET", "/events/search?types=service.stuck")).json;
  expect(events).toMatchObject([{ definition: { message: expect.stringContaining("Docker") } }]);
  expect(unfolded((await start("status").end()).out)).toContain(events[0].definition.message);
  const recovered = async () => {
    await cluster.advance(100_000);
    return (await cluster.request("GET", "/events/search?types=service.recovered")).json.events;
  };
  expect(await recovered()).toEqual([]);
  cluster.tasks()[0].report({ rimrock: { unreachable: "" } });
  expect(await recovered()).toHaveLength(1);
});

test("a stuck service recovers when its machine returns", async () => {
  const { cluster, service, events } = await loseMachineOf(WITH_VOLUME);
  const [{ agent_id }] = (await service()).instances;
  expect(await events("recovered")).toEqual([]);
  cluster.agents.find(({ id }) => id === agent_id).reconnect();
  await cluster.advance(100_000);
  expect(await events("recovered")).toMatchObject([{ definition: { id: "/db" } }]);
});
