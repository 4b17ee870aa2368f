import { expect, test } from "vitest";
import { capacityFor } from "../../../worker/sdk/placement/capacity.ts";
import { constraint, offer, place, resources, SMALL } from "./offers.ts";

const having = (text: string, host = "h") => offer(host, "", { resources: resources(text) });
const seconds = (count: number) => ({ nanoseconds: BigInt(count) * 1_000_000_000n });

test("ten tenths fit into one cpu, also across two offers of one agent", () => {
  const offers = [having("cpus:0.55"), { ...having("cpus:0.45"), id: { value: "second" } }];
  const { pool, placements } = place(
    offers,
    { parts: [{ scalars: { cpus: 0.1 } }] },
    { instances: 11 },
  );
  for (const placement of placements) pool.launch(placement, { type: "LAUNCH" });
  expect(pool.answers(5)).toMatchObject([
    { call: { accept: { offer_ids: { length: 2 }, operations: { length: 10 } } } },
  ]);
});

test("fixed ports are set aside before others are chosen, and no port is given twice", () => {
  const parts = [
    { scalars: {}, ports: [0, 0] },
    { scalars: {}, ports: [81] },
  ];
  const { placements, rejections } = place([having("ports:[80-82]")], { parts }, { instances: 2 });
  expect(placements).toMatchObject([{ parts: [{ ports: [80, 82] }, { ports: [81] }] }]);
  expect(rejections.sentence()).toBe(
    "Agent h is unable to provide host port 81 (in use, or outside the agent's port range; use a named port such as `ports: [http]` to get any free port, or extend the agent's `--resources 'ports:[…]'`).",
  );
  const any = place([offer("h")], { parts: [{ scalars: {}, ports: [0] }] }, { instances: 11 });
  const ports = any.placements.flatMap((it) => it.parts[0]?.ports);
  expect([ports.length, new Set(ports).size]).toEqual([10, 10]);
  expect(ports).not.toEqual(ports.toSorted());
});

test.each([
  [undefined, ["web", "*"]],
  [["*"], ["*"]],
  [["web"], ["web"]],
])("the accepted roles %j take from %j", (acceptedRoles, roles) => {
  const needs = { acceptedRoles, parts: [{ scalars: { cpus: 1 } }] };
  const { placements } = place([having("cpus:1;cpus(web):1")], needs, { instances: 3 });
  expect(
    placements.map(({ parts }) => parts[0]?.resources[0]?.reservations?.[0]?.role ?? "*"),
  ).toEqual(roles);
});

test("the funnel counts each agent at its first obstacle", () => {
  const texts = [
    "cpus(web):9",
    "mem:1",
    "cpus:1",
    "cpus:1;mem:1",
    "cpus:1;mem:1;disk:1",
    "cpus:1;mem:1;disk:1;ports:[1-1];gpus:1",
  ];
  const offers = [
    ...texts.map((text, at) => having(text, `h${at}`)),
    offer("banned"),
    offer("old", "", { rimrock: { lacks_secrets: true } }),
    offer("leaving", "", { unavailability: { start: seconds(0) } }),
  ];
  const { rejections } = place(offers, {
    acceptedRoles: ["*"],
    sparesGpus: true,
    abilities: ["secrets"],
    constraints: [constraint("hostname UNLIKE banned")],
    parts: [{ scalars: { disk: 1, mem: 1, cpus: 1 }, ports: [0] }],
  });
  for (const verdict of rejections.latest()) rejections.record(verdict);
  const steps = rejections
    .funnel("LATEST")
    .map(({ declined, processed }) => `${declined}/${processed}`);
  expect(steps.join(" ")).toBe("1/9 2/8 0/6 1/6 1/5 1/4 1/3 0/2 1/2 1/1");
  expect(rejections.funnel("ALL")[0]).toEqual({
    reason: "UnfulfilledRole",
    declined: 2,
    processed: 18,
  });
});

test.each([
  [301, 1, 1_000],
  [300, 0, 360],
  [-59, 0, 1],
  [-60, 1, 1_000],
])("a minute of maintenance in %i s places %i and refuses for %i s", (start, count, refused) => {
  const unavailability = { start: seconds(start), duration: seconds(60) };
  const { pool, placements } = place([offer("h", "", { unavailability })], {});
  expect(placements).toHaveLength(count);
  expect(pool.answers(1_000)[0]?.call.decline?.filters?.refuse_seconds).toBe(refused);
});

test("an ACCEPT that is full asks for the rest of the offer again", () => {
  const { pool, placements } = place([offer("h")], {}, { instances: 400 });
  for (const placement of placements) pool.launch(placement, { type: "LAUNCH" });
  expect(pool.answers(5)[0]?.call.accept).toMatchObject({
    operations: { length: 333 },
    filters: { refuse_seconds: 0 },
  });
});

test("capacity says how many can ever fit, and what stops the others", () => {
  const agents = [having("cpus:2;mem:100", "a"), having("cpus:1;mem:100", "b")];
  const sentence = (instances: number, needs = SMALL) =>
    capacityFor(agents, { needs, instances }).sentence;
  expect(sentence(3)).toBeUndefined();
  expect(sentence(3, { ...SMALL, constraints: [constraint("hostname UNIQUE")] })).toBe(
    "Only 2 of 3 instances can be placed. For the next instance: both agents are excluded by the constraint hostname:UNIQUE.",
  );
  expect(sentence(1, { ...SMALL, parts: [{ scalars: { mem: 2_048 } }] })).toBe(
    "Insufficient memory on both agents: needs 2 GB, at most 100 MB is free.",
  );
});
