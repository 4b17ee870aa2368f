import { expect, test } from "vitest";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import { services } from "../../../worker/frameworks/services/services.ts";
import { app, openShell } from "./shell.ts";

const USES = { secrets: { password: { source: "pw:key" } }, env: { P: { secret: "password" } } };

async function withSecret() {
  const shell = await openShell({ secure: true });
  const setSecret = async (flags = "") => {
    await shell.cluster.advance(1_000);
    return shell.start(`secret set pw${flags}`, { input: "value" }).end();
  };
  await setSecret(" --role team");
  await shell.deploy([
    app("web", { ...USES, role: "team", instances: 2, rimrock: { deadlineSeconds: 5 } }),
    app("other"),
  ]);
  await shell.operator.jobs.save({ name: "nightly", cmd: "true", ...USES });
  await shell.operator.jobs.save({ name: "declares", cmd: "true", secrets: USES.secrets });
  return { ...shell, setSecret };
}

test("a changed secret names its users, and a service shows the instances with the old value", async () => {
  const { cluster, start, run, deploy, setSecret, services: api } = await withSecret();
  await start("secret allow pw --principal ci").end();
  expect((await api.get("web")).warnings).toBeUndefined();
  expect((await setSecret()).out).toMatch(
    /\nused by service \/web, job nightly\n.*rimrock service restart \/web\n$/,
  );
  const warning = "2 instances have an old value of secret 'pw'";
  expect((await run("list")).out).toContain(warning);
  expect((await run("show web")).out).toContain(warning);
  expect((await deploy(await api.definition("web"))).out).toContain(`warning: ${warning}`);
  cluster
    .tasks()
    .find(({ id }) => id.startsWith("web"))
    ?.end();
  await cluster.advance(5_000);
  expect((await run("instances web")).out.match(/\(old secret\)/g)).toHaveLength(1);
  await run("restart web");
  expect((await api.get("web")).warnings).toBeUndefined();
});

test("a team sees the change of a secret that it may use, and its reads are not audited as refusals", async () => {
  const { cluster, operator, setSecret } = await withSecret();
  const warningsFor = async (token: string) =>
    (await cluster.request("GET", "/services/service?id=own", undefined, { token })).json.warnings;
  const team = await cluster.token({ principal: "team", kind: "framework", roles: ["team"] });
  const reader = await cluster.token({ principal: "reader", kind: "viewer" });
  await cluster.request("POST", "/services", app("own", USES), { token: team });
  await setSecret();
  expect(await warningsFor(team)).toEqual([expect.stringContaining("old value")]);
  await operator.secrets.remove("pw");
  expect([await warningsFor(team), await warningsFor(reader)]).toEqual([undefined, undefined]);
  expect(
    JSON.stringify(await operator.records.audit(), (_, it) => (typeof it === "bigint" ? 0 : it)),
  ).not.toContain("NOT_AUTHORIZED");
});

test("a rollback that leaves a wrong secret in place says so", async () => {
  const { cluster, start, setSecret } = await withSecret();
  await setSecret();
  cluster.onLaunch = () => {};
  const restart = start("service restart web --wait");
  await restart.says("0 of 2 ready");
  await cluster.advance(30_000);
  expect(await restart.end()).toMatchObject({
    code: 1,
    out: expect.stringContaining("Warning for /web: 2 instances have an old value"),
  });
});

test("a missing secret is reported by its removal, by the service, and by every plan", async () => {
  const { cluster, operator, start, run, deploy } = await withSecret();
  expect((await start("secret delete pw --yes").end()).out).toContain(
    "no new task of service /web, job nightly can start",
  );
  const missing = expect.stringContaining("Secret 'pw' does not exist");
  expect((await run("list")).out).toEqual(missing);
  expect(await deploy(app("new", USES), "--plan")).toMatchObject({ code: 1, out: missing });
  expect(
    (await cluster.request("POST", "/v2/apps", app("old", USES))).headers.get("Warning"),
  ).toEqual(missing);
  expect(
    await cluster.request("POST", "/jobs", { name: "new", cmd: "true", ...USES }),
  ).toMatchObject({ status: 200, text: missing });
  expect(await operator.runs.plan({ command: "true", secrets: { P: "pw" } })).toMatchObject({
    starts: "NEVER",
    sentence: missing,
  });
  expect((await deploy(app("unused", { secrets: USES.secrets }))).code).toBe(0);
});

test("checks go to the task's address, and those of an earlier release also pass on loopback until they change", async () => {
  let isEarlierRelease = false;
  const step: typeof servicesCore.step = (state, stamped) => {
    for (const row of isEarlierRelease ? state.services.rows() : []) {
      const { seq: _, ...stored } = state.services.put({ ...row, checksAddress: undefined });
      state.cold.definitions.put(`${row.id} ${row.version}`, stored);
    }
    isEarlierRelease = false;
    return servicesCore.step(state, stamped);
  };
  const builtIns = { services: { ...services, core: { ...servicesCore, step } } };
  const { cluster, deploy, run } = await openShell({ builtIns });
  const web = (cmd: string, path: string) =>
    app("web", { cmd, healthChecks: [{ protocol: "MESOS_HTTP" }, { path }, { protocol: "TCP" }] });
  const sent = () =>
    cluster.tasks().map(({ info: { rimrock } }) => [rimrock?.at_address, rimrock?.allows_loopback]);
  await deploy(web("v1", "/"));
  expect(sent()).toEqual([[[1, 2], undefined]]);
  isEarlierRelease = true;
  await run("restart web");
  await deploy(web("v2", "/"));
  expect(sent()).toEqual([[[1, 2], true]]);
  const health_checks = [
    { healthy: true },
    { healthy: true, only_on_loopback: true },
    { healthy: true },
  ];
  cluster.tasks()[0]?.report({ rimrock: { health_checks } });
  await cluster.settle();
  expect((await run("list")).out).toMatch(
    /running .* 1 instance responds to health checks only on 127.0.0.1/,
  );
  await deploy(web("v2", "/health"));
  expect(sent()).toEqual([[[1, 2], undefined]]);
  await run("rollback web");
  expect(sent()).toEqual([[[1, 2], true]]);
});

test.each([
  ["run -d -- cat", "data", true],
  ["run -d -- cat", undefined, false],
  ["run -d --each - -- cat", "data", false],
  ["exec web -- cat", "data", true],
  ["exec -i web -- cat", "data", false],
])("`%s` with the input %s warns that it is unused: %s", async (line, input, warns) => {
  const { err } = await (await openShell()).start(line, { input }).end();
  expect(err.includes("standard input is not passed")).toBe(warns);
});

test("the Chronos API reads a start time with fields of one digit", async () => {
  const { cluster } = await openShell();
  const job = { name: "short", command: "true", schedule: "R/2041-6-9T5:0:00Z/P1D" };
  await cluster.request("POST", "/chronos/v1/scheduler/iso8601", job);
  const { json } = await cluster.request("GET", "/chronos/v1/scheduler/jobs");
  expect(json[0].schedule).toMatch(/^R\/2041-06-09T05:00:00/);
});

test("a new scheduled job warns if a dead machine would stop it for good", async () => {
  const { start } = await openShell();
  const warns = async (line: string) =>
    (await start(`job create ${line} -- true`).end()).out.includes("unreachableSeconds");
  expect(await warns("a --schedule @daily")).toBe(true);
  expect(await warns("a --schedule @hourly")).toBe(false);
  expect(await warns("manual")).toBe(false);
  for (const [at, flag] of ["--unreachable 2m", "--time-limit 1h", "--overlap replace"].entries())
    expect(await warns(`safe${at} --schedule @daily ${flag}`), flag).toBe(false);
});
