import { expect, test } from "vitest";
import { app, openShell } from "../api/shell.ts";

const db = (id: string, more: object = {}) =>
  app(id, { portDefinitions: [{ name: "sql" }, { name: "admin-ui" }], ...more });

async function setUp() {
  const { cluster, run } = await openShell();
  cluster.onLaunch = (task) => task.run();
  /** Deploys a service, and returns its task's variables. */
  const launch = async (input: object, RIMROCK_TOKEN = cluster.site.admin) => {
    expect((await run("deploy -", { input, environment: { RIMROCK_TOKEN } })).code).toBe(0);
    const variables = cluster.tasks().at(-1)?.info.command?.environment?.variables ?? [];
    return Object.fromEntries(variables.map(({ name, value }) => [name, value]));
  };
  return { cluster, launch };
}

const addressesIn = (variables: object) =>
  Object.fromEntries(
    Object.entries(variables).filter(([name]) => name.startsWith("RIMROCK_SERVICE_")),
  );

test("a task gets the addresses of its group's ready services, whatever their roles", async () => {
  const { launch } = await setUp();
  const { PORT0, PORT1 } = await launch(db("/shop/main-db", { role: "other" }));
  await launch(db("/shop/unready", { healthChecks: [{ protocol: "TCP" }] }));
  await launch(db("/shop/deep/db"));
  await launch(db("/db"));
  const env = { RIMROCK_SERVICE_MAIN_DB_PORT: "own" };
  expect(addressesIn(await launch(app("/shop/web", { env })))).toEqual({
    RIMROCK_SERVICE_MAIN_DB_HOST: expect.stringMatching(/^[\d.]+$/),
    RIMROCK_SERVICE_MAIN_DB_PORT: "own",
    RIMROCK_SERVICE_MAIN_DB_PORT_SQL: PORT0,
    RIMROCK_SERVICE_MAIN_DB_PORT_ADMIN_UI: PORT1,
  });
});

test("a tenant gets only its own services' addresses, also after an operator's edit", async () => {
  const { cluster, launch } = await setUp();
  const tenant = (principal: string) =>
    cluster.token({ kind: "framework", principal, roles: ["lab"] });
  const [ann, bob] = [await tenant("ann"), await tenant("bob")];
  const small = { role: "lab", cpus: 0.1 };
  await launch(db("/ops", small));
  await launch(db("/ann", small), ann);
  await launch(db("/bob", small), bob);
  const hostsIn = (variables: object) =>
    Object.keys(addressesIn(variables)).filter((name) => name.endsWith("_HOST"));
  expect(hostsIn(await launch(app("/web", small), ann))).toEqual(["RIMROCK_SERVICE_ANN_HOST"]);
  const edited = await launch(app("/web", { ...small, env: { EDITED: "yes" } }));
  expect([edited.EDITED, ...hostsIn(edited)]).toEqual(["yes", "RIMROCK_SERVICE_ANN_HOST"]);
  expect(hostsIn(await launch(app("/tool", small)))).toEqual(["RIMROCK_SERVICE_OPS_HOST"]);
});

test("a large group yields a task's dependencies and its newest services, within 4 KB", async () => {
  const { launch } = await setUp();
  const sizes = { cpus: 0.01, mem: 32 };
  for (let n = 0; n < 22; n++) await launch(db(`/g/${"x".repeat(40)}${n}`, sizes));
  const dependencies = [`/g/${"x".repeat(40)}0`];
  const variables = addressesIn(await launch(app("/g/web", { ...sizes, dependencies })));
  const has = (n: number) => `RIMROCK_SERVICE_${"X".repeat(40)}${n}_HOST` in variables;
  expect([0, 1, 21].map(has)).toEqual([true, false, true]);
  expect(Object.entries(variables).flat().join("").length).toBeLessThanOrEqual(4_096);
});

const image = { kind: "service", name: "web", image: "app", cpus: 0.1 };
const bridged = { ...image, networks: [{ mode: "container/bridge" }] };
test.each([
  ["an image's service", "apply -f -", { ...image, ports: [8080] }, "8080"],
  ["a service with a host port", "apply -f -", { ...image, ports: ["31001:8080"] }, "8080"],
  ["a service without a number", "apply -f -", { ...bridged, ports: ["http"] }, undefined],
  [
    "Marathon's form",
    "apply -f -",
    { ...bridged, container: { portMappings: [{ containerPort: 8080 }] } },
    undefined,
  ],
  [
    "a service that opts out",
    "apply -f -",
    { ...image, ports: [8080], rimrock: { portVariable: "host" } },
    undefined,
  ],
  ["a job", "apply -f -", { ...image, kind: "job", ports: [8080] }, "8080"],
  ["a run", "runs submit -", { ...bridged, kind: "run", ports: [8080] }, "8080"],
])("the variable PORT of %s", async (_, command, input, port) => {
  const { cluster, start } = await openShell({
    agents: [{ lacks: [], networks: [{ name: "mesos-bridge", maps_ports: true }] }],
  });
  expect(await start(command, { input }).end()).toMatchObject({ code: 0 });
  if (input.kind === "job") await start("job run web").end();
  const { variables } = cluster.tasks().at(-1).info.command.environment;
  const { PORT, PORT0 } = Object.fromEntries(variables.map(({ name, value }) => [name, value]));
  expect(PORT0).toMatch(/^3\d{4}$/);
  expect(PORT).toBe(port ?? PORT0);
});
