/** Plans, `why` and the planner agree about the work for which a fleet starts machines. */
import { expect, test } from "vitest";
import { open } from "./open.ts";
import { CLOUD, RACK, SIZE } from "./site.ts";

const daemon = (cpus: number, fields = {}) => ({
  ...{ id: "/exporter", cmd: "export", cpus, mem: 32, rimrock: { everyAgent: true } },
  ...fields,
});
const deploy = (site, service) =>
  site.cluster.wait(site.operator.call("POST /services", { anyway: true }, service));
const withDaemon = (cpus: number, fields?: object) => (site) => deploy(site, daemon(cpus, fields));

/** Lets one machine join and stop again, so that the fleet knows a real one. */
async function learn(site) {
  site.edit([{ ...site.spec, min: 1 }]);
  await site.cluster.advance("80s");
  site.edit([site.spec]);
  await site.cluster.until(() => site.on().length === 0);
  await site.cluster.advance("30s");
}

test.each([
  ["warns", ["ml"], 1],
  ["does not warn", undefined, 0],
])("a drain's plan %s of split room if a fleet serves the teams %s", async (_, roles, count) => {
  const agents = { old: "cpus:4;mem:8192", a: "cpus:2;mem:8192", b: "cpus:2;mem:8192" };
  const { cluster, operator } = await open([{ ...CLOUD, roles }], { agents });
  await cluster.advance("20s");
  await cluster.cli("agent deactivate a");
  await cluster.cli("agent deactivate b");
  await cluster.apply({ id: "/large", cmd: "serve", cpus: 2, mem: 64 });
  await cluster.apply({ id: "/small", cmd: "serve", cpus: 1, mem: 64, instances: 2 });
  await cluster.cli("agent reactivate a");
  await cluster.cli("agent reactivate b");
  const { services } = await cluster.wait(operator.services.drainPlan([cluster.agent("old").id]));
  expect(services.filter(({ message }) => /may not get that room/.test(message))).toHaveLength(
    count,
  );
});

const [DAEMON, UNMET, SMALL] = [/on every agent/, /constraint|requirements/, /Insufficient|small/];
const GPUS = `${SIZE};gpus:1`;
const ZONE = { agent: { region: "east", zone: "a" }, before: learn };
const BLUE = { networks: [{ mode: "container", name: "blue" }], container: { type: "MESOS" } };
const PORTS = { resources: `${SIZE};ports:[31000-32000]` };

/** `refusal`: what the plan and `why` say. Without it, a machine starts. */
const ROWS = {
  "a run that fits": { run: { cpus: 4 } },
  "a run that is too large": { run: { cpus: 5 }, refusal: SMALL },
  "a run beside a daemon": { before: withDaemon(1), run: { cpus: 3 } },
  "a run too large beside a daemon": { before: withDaemon(1.2), run: { cpus: 3 }, refusal: DAEMON },
  "a service too large beside a daemon": {
    ...{ before: withDaemon(1.2), service: { cpus: 3 }, refusal: DAEMON },
  },
  "a run too large beside a daemon, on a known rack": {
    fleet: { ...RACK, max: undefined, machines: ["n1"] },
    before: (site) => learn(site).then(() => withDaemon(1.2)(site)),
    ...{ run: { cpus: 3 }, refusal: DAEMON },
  },
  "a gang too large beside a daemon": {
    ...{ fleet: { max: 2 }, before: withDaemon(1.2) },
    ...{ run: { cpus: 2, instances: 4, gang: {} }, refusal: /on every agent|whole gang/ },
  },
  "a run beside a daemon that is too large itself": { before: withDaemon(5), run: { cpus: 4 } },
  "a run beside a daemon of other machines": {
    ...{ before: withDaemon(2, { constraints: [["kind", "IS", "db"]] }), run: { cpus: 4 } },
  },
  "a run without GPUs on a fleet with GPUs": { fleet: { resources: GPUS }, refusal: /with GPUs/ },
  "a run without GPUs, if the declared ones are missing": {
    ...{ fleet: { resources: GPUS }, agent: { resources: SIZE }, before: learn },
    refusal: /with GPUs/,
  },
  "a run without GPUs, if undeclared ones are found": { agent: { resources: GPUS }, before: learn },
  "a run of another role": { fleet: { roles: ["ml"] }, refusal: /the team/ },
  "a run that needs another role's reservation": {
    ...{ fleet: { resources: "cpus:1;cpus(ml):3;mem:8192" }, run: { cpus: 2 }, refusal: SMALL },
  },
  "a run that needs its own role's reservation": {
    ...{ fleet: { resources: "cpus:1;cpus(ml):3;mem:8192" }, run: { cpus: 2, role: "ml" } },
  },
  "a run whose role has used its quota": {
    async before(site) {
      await site.cluster.cli("quota set lab --limit cpus=2.2");
      await site.submit(9_000, { name: "first", role: "lab", cpus: 0.5 });
      await site.cluster.advance("5s");
    },
    ...{ run: { role: "lab", cpus: 2 }, refusal: /quota/i },
  },
  "a volume on a temporary machine": {
    service: {
      role: "db",
      container: {
        type: "MESOS",
        volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }],
      },
    },
    refusal: /temporary|requirements/,
  },
  "a declared port": { fleet: PORTS, service: { requirePorts: true, ports: [31_000] } },
  "a port that is not declared": {
    ...{ fleet: PORTS, service: { requirePorts: true, ports: [80] }, refusal: /port/ },
  },
  "another attribute": {
    ...{ fleet: { attributes: "kind:spot" }, run: { attributes: { kind: "db" } }, refusal: UNMET },
  },
  "a number as an attribute": { fleet: { attributes: "gen:5" }, run: { attributes: { gen: "5" } } },
  "a number in a range": { fleet: { attributes: "gen:[4-6]" }, run: { attributes: { gen: "5" } } },
  "another number as an attribute": {
    fleet: { attributes: "gen:4" },
    run: { attributes: { gen: "5" } },
    refusal: UNMET,
  },
  "a range without the number": {
    fleet: { attributes: "gen:[1-3]" },
    run: { attributes: { gen: "5" } },
    refusal: UNMET,
  },
  "a zone that a machine has shown": { ...ZONE, run: { constraints: [["@zone", "IS", "a"]] } },
  "another zone": { ...ZONE, run: { constraints: [["@zone", "IS", "b"]] }, refusal: UNMET },
  "a run larger than the real machine": {
    ...{ agent: { resources: "cpus:2;mem:8192" }, before: learn, run: { cpus: 3 }, refusal: SMALL },
  },
  "a network, before a machine has joined": { service: BLUE },
  "a network that the real machine has": {
    agent: { networks: ["blue"] },
    before: learn,
    service: BLUE,
  },
  "a network that the real machine lacks": {
    before: learn,
    service: BLUE,
    refusal: /network|requirements/,
  },
  "a paused fleet": {
    before: (site) => site.cluster.wait(site.operator.fleets.pause("cloud")),
    refusal: /paused/,
  },
  "a fleet whose runner is silent": {
    before: (site) => {
      site.runner.restart("1h");
      return site.cluster.advance("2min");
    },
    refusal: /runner/,
  },
  "a rack in maintenance": {
    fleet: { ...RACK, max: undefined, machines: ["n1"] },
    before: (site) => site.cluster.cli("maintenance schedule n1/10.9.9.9 --for 2h"),
    refusal: /Insufficient|may start/,
  },
};

test.for(Object.entries(ROWS))("the checks agree about %s", async ([, row]) => {
  const { fleet, agent = {}, before, service, refusal } = row;
  const spec = { ...CLOUD, idleSeconds: 10, ...fleet };
  const agents = { small: "cpus:0.5;mem:4096" };
  const site = { ...(await open([spec], { agents, agent: () => agent })), spec };
  const { cluster, operator } = site;
  await before?.(site);
  await cluster.advance("10s");
  const startsBefore = site.starts();
  let planned: string;
  if (service) {
    const web = { id: "/work", cmd: "serve", cpus: 1, mem: 64, ...service };
    const { plan } = await cluster.wait(operator.call("POST /services", { plan: true }, web));
    planned = plan.services[0].misfit?.why ?? "A fleet can start machines.";
    await deploy(site, web);
  } else {
    const run = { name: "work", command: "work 900", cpus: 1, mem: 64, ...row.run };
    planned = (await cluster.wait(operator.runs.plan(run))).sentence;
    await cluster.wait(operator.runs.create(run));
  }
  await cluster.advance("40s");
  const why = await cluster.cli(service ? "why /work" : "why work");
  const promises = (text: string) => /can start machines|is starting|will start/.test(text);
  expect
    .soft({ plan: promises(planned), why: promises(why), planner: site.starts() > startsBefore })
    .toEqual({ plan: !refusal, why: !refusal, planner: !refusal });
  for (const text of refusal ? [planned, why] : []) expect.soft(text).toMatch(refusal);
  expect.soft(planned + why).not.toContain("reactivate");
});

test("a service on every agent does not compete with itself for a new machine", async () => {
  const site = await open([CLOUD]);
  await deploy(site, daemon(3));
  await site.cluster.advance("10s");
  const changed = site.operator.call("POST /services", { plan: true }, daemon(3.5));
  expect((await site.cluster.wait(changed)).plan.services[0].misfit).toBeUndefined();
});
