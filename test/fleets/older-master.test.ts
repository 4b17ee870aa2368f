/** During an upgrade, a built-in framework may read the fleets of a master of 0.3.0. */
import { expect, test } from "vitest";
import { FleetRoom } from "../../worker/frameworks/fit/fleets.ts";
import { GPU_SHARE } from "../../worker/protocol/agents/gpu-attributes.ts";
import { Operator } from "../../worker/sdk/operator.ts";

function newMachine(size: object) {
  const fleet = { spec: { name: "cloud", max: 1 }, state: "ACTIVE", attributes: {}, machines: [] };
  const room = new FleetRoom([{ ...fleet, size: { cpus: 4, mem: 64, ...size } }], []);
  return room.startable({ needs: { role: "*" }, instances: 1 })[0];
}

test("a fleet that reports no ports has all of them", () => {
  const { ranges } = newMachine({}).resources.find(({ name }) => name === "ports");
  expect(ranges.range).toEqual([{ begin: 1n, end: 65_535n }]);
});

test("a fleet that does not report its terms takes only work with GPUs if it has any", () => {
  const sizes = [{}, { gpus: 1 }, { [GPU_SHARE]: 1 }];
  expect(sizes.map((size) => newMachine(size).fleet.only_gpus)).toEqual([false, true, true]);
});

test("a runner's report is sent again without the field that an older master rejects", async () => {
  const bodies = [];
  const send = async (request) => {
    bodies.push(await request.text());
    return bodies.at(-1).includes("assumed")
      ? new Response("Fleet cloud has the unknown field 'assumed'.", { status: 400 })
      : Response.json({ start: [], stop: [] });
  };
  const report = { name: "cloud", max: 1, resources: "cpus:1", listed: ["a"], assumed: ["a"] };
  const { fleets } = new Operator({ master: "http://master.test", transport: { send } });
  expect(await fleets.sync([report])).toEqual({ start: [], stop: [] });
  expect(JSON.parse(bodies[1]).fleets[0].listed).toEqual(["a"]);
});
