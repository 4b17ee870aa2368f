/** `rimrock describe` and `rimrock why` take the name of any object. */
import { beforeAll, expect, test } from "vitest";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

async function openCluster() {
  const shell = await openShell({ secure: true, agents: [{ hostname: "node-1" }] });
  const { cluster, deploy, operator, services, start } = shell;
  const launch = cluster.onLaunch;
  cluster.onLaunch = (task) => {
    launch(task);
    if (task.info.command?.value === "crash")
      task.report({
        state: "TASK_FAILED",
        reason: "REASON_COMMAND_EXECUTOR_FAILED",
        message: "Command exited with status 3",
      });
  };
  const small = { cpus: 0.1, role: "team" };
  await deploy([
    app("shop/web", small),
    app("shop/db", { ...small, ...WITH_VOLUME, rimrock: { set: {} } }),
    app("app", small),
    app("twin", small),
  ]);
  await deploy(app("shop/huge", { cpus: 999 }), "--anyway");
  await deploy(app("crasher", { ...small, cmd: "crash" }));
  await operator.jobs.save({ name: "twin", cmd: "true", schedule: "0 3 * * *" });
  await operator.jobs.save({ name: "backup", cmd: "crash" });
  await operator.jobs.run("backup");
  await operator.runs.create({ name: "report", command: "serve", cpus: 0.1 });
  await operator.runs.create({ name: "migrate", command: "crash", cpus: 0.1 });
  await cluster.site.json("/secrets/db-password", { method: "PUT", body: { value: "eA==" } });
  await cluster.advance(15_000);
  const [web, huge] = await Promise.all(["shop/web", "shop/huge"].map((id) => services.get(id)));
  const names: Record<string, string> = {
    TASK: web.instances[0].tasks[0].id,
    INSTANCE: web.instances[0].id.slice(-36, -28),
    PENDING: huge.instances[0].id.slice(-36, -28),
    DEPLOYMENT: huge.deployment ?? "",
    VOLUME: (await operator.volumes.list()).volumes[0].name,
    CRASHED: (await operator.jobs.get("backup")).runs[0].attempts[0].task_id,
  };
  const rimrock = (line: string, how?: Parameters<typeof start>[1]) =>
    start(
      line.replace(/[A-Z]{4,}/, (word) => names[word]),
      how,
    ).end();
  return { ...shell, rimrock };
}

let shell: Awaited<ReturnType<typeof openCluster>>;
beforeAll(async () => {
  shell = await openCluster();
});

test.each([
  ["/shop/web", "service show /shop/web"],
  ["web", "service show /shop/web"],
  ["app", "service show /app"],
  ["service/shop/web", "service show /shop/web"],
  ["deployment/twin", "service show /twin"],
  ["svc twin --definition", "service show twin --definition"],
  ["shop", "service list --group /shop"],
  ["/shop/db/0", "task show /shop/db/0"],
  ["INSTANCE", "task show TASK"],
  ["TASK", "task show TASK"],
  ["backup", "job show backup"],
  ["job/twin", "job show twin"],
  ["report", "runs show report"],
  ["run report", "runs show report"],
  ["node-1", "agent show S0"],
  ["S0", "agent show S0"],
  ["marathon", "framework show marathon"],
  ["VOLUME", "volume show VOLUME"],
])("describe %s is %s", async (name, command) => {
  const described = await shell.rimrock(`describe ${name} --json`);
  expect(described).toMatchObject({ code: 0, err: "" });
  expect(described.out).toBe((await shell.rimrock(`${command} --json`)).out);
});

test("a role and a secret are described by their row of the list", async () => {
  const { rimrock } = shell;
  expect((await rimrock("describe team")).out).toMatch(/^ROLE .*\nteam .*\n$/);
  expect(JSON.parse((await rimrock("describe db-password --json")).out)).toMatchObject({
    name: "db-password",
    version: 1,
  });
});

test.each([
  ["web", true, "Instances ready: 1 of 1.", "service logs /shop/web -f"],
  ["service shop/huge", false, "999", "agent list"],
  ["PENDING", false, "999", "why service /shop/huge"],
  ["DEPLOYMENT", false, "999", "why service /shop/huge"],
  ["shop", false, "1 of 3", "why service /shop/huge"],
  ["crasher", false, "status 3", "service logs /crasher --failed"],
  ["job twin", true, "next run is scheduled", "job show twin"],
  ["backup", false, "failed", "job retry backup"],
  ["run report", true, "Instances running: 1 of 1.", "runs show report-"],
  ["migrate", false, "status 3", "logs migrate-"],
  ["task TASK", true, "The task is running.", "logs "],
  ["task CRASHED", false, "status 3", "task show "],
  ["VOLUME", true, "/shop/db has the volume mounted", "volume show "],
])("why %s: healthy is %s, because of '%s'", async (name, healthy, reason, next) => {
  const { code, out } = await shell.rimrock(`why ${name}`);
  expect([code, out.includes("no problems found")]).toEqual([0, healthy]);
  expect(out).toContain(reason);
  expect(out).toContain(`\n  rimrock ${next}`);
  const json = JSON.parse((await shell.rimrock(`why ${name} --json`)).out);
  expect(json.healthy).toBe(healthy);
  expect([json.reason, ...json.details].join("\n")).toContain(reason);
});

test("why words a task's cause for people, and keeps its code for programs", async () => {
  const { out } = await shell.rimrock("why task CRASHED");
  expect([out.includes("Command failed"), out.includes("REASON_")]).toEqual([true, false]);
  const { details } = JSON.parse((await shell.rimrock("why task CRASHED --json")).out);
  expect(details.at(-1)).toBe("REASON_COMMAND_EXECUTOR_FAILED");
});

test("team/NAME names a team, unless a service is called so", async () => {
  const { start, deploy, operator } = await openShell();
  const rimrock = (line: string) => start(line).end();
  await operator.teams.set("web", { weight: 2 });
  expect((await rimrock("why team/web")).out).toBe((await rimrock("why team web")).out);
  await deploy(app("team/web", { cpus: 0.1 }));
  expect((await rimrock("why team/web")).out).toContain("service /team/web");
});

test("why explains offers for an agent, a role and a size", async () => {
  const { rimrock } = shell;
  const offers = (await rimrock("why agent S0")).out;
  expect((await rimrock("why node-1")).out).toBe(
    `agent node-1 is ACTIVE: healthy, and accepts new tasks\n\n${offers}`,
  );
  expect(await rimrock("why team --json")).toEqual(await rimrock("why role team --json"));
  expect(JSON.parse((await rimrock("why task cpus:999 --json")).out).groups).toHaveLength(1);
});

test("an ambiguous name lists commands that each work", async () => {
  const { code, err } = await shell.rimrock("why twin");
  const commands = err.match(/(?<=^ {2}rimrock )why \S+ \S+/gm) ?? [];
  expect([code, commands]).toEqual([1, ["why service /twin", "why job twin"]]);
  for (const command of commands) expect((await shell.rimrock(command)).code).toBe(0);
  expect(JSON.parse((await shell.rimrock("describe twin --json")).out).matches).toMatchObject([
    { kind: "service", command: "rimrock describe service /twin" },
    { kind: "job", command: "rimrock describe job twin" },
  ]);
});

test.each([
  ["describe bakup", 1, 'no object is named "bakup". Did you mean the job "backup"?'],
  ["why node-2", 1, 'Did you mean the agent "node-1"?'],
  ["why job web", 1, 'no job is named "web".'],
  ["describe frameworks", 1, 'Add a name, as in "rimrock describe frameworks NAME".'],
  ["describe ingress web", 2, 'unknown kind "ingress". Kinds: service, group'],
  ["describe", 2, "specify one object"],
  ["why db-password", 1, "rimrock describe secret db-password"],
])("%s exits with %i", async (line, code, message) => {
  expect(await shell.rimrock(line)).toEqual({
    code,
    out: "",
    err: expect.stringContaining(message),
  });
});

test("a caller who may not list some kinds finds the others, unless not logged in", async () => {
  const { cluster, rimrock } = shell;
  const token = await cluster.token({ kind: "framework", principal: "ci", roles: ["team"] });
  const tenant = { environment: { RIMROCK_TOKEN: token } };
  await shell.run("deploy -", { ...tenant, input: app("mine", { cpus: 0.1, role: "team" }) });
  expect(await rimrock("why mine", tenant)).toMatchObject({ code: 0, err: "" });
  expect((await rimrock("describe nothing", tenant)).err).toContain(
    "do not have permission to list",
  );
  const stranger = await rimrock("describe web", { environment: { RIMROCK_TOKEN: "" } });
  expect([stranger.code, stranger.err]).toEqual([1, expect.stringContaining("rimrock login")]);
});

test("why reports that a running service's last update was rolled back", async () => {
  const { deploy, cluster, rimrock } = shell;
  await deploy(app("app", { cpus: 0.1, role: "team", cmd: "crash", rimrock: { proofSeconds: 5 } }));
  await cluster.advance(11 * 60_000);
  expect((await rimrock("why app")).out).toMatch(
    /is running.*The last update was rolled back\. \S/s,
  );
});

test("names are completed", async () => {
  const completed = async (line: string) =>
    (await shell.rimrock(`completion --candidates -- ${line}`)).out;
  expect(await completed("describe ba")).toBe("backup\n");
  expect(await completed("why a")).toBe("agent\napp\n");
  expect(await completed("why agent no")).toBe("node-1\n");
});

test("a multi-line command is shown line by line, without other control characters", async () => {
  const { cluster, deploy, operator, start } = await openShell({
    agents: [{ hostname: "node-1" }],
  });
  const script = "if true; then\n\techo \x1b[8m\nfi\n";
  await deploy(app("script", { cpus: 0.1, cmd: script }));
  await operator.jobs.save({ name: "line", cmd: script });
  await operator.jobs.save({ name: "list", args: ["sh", "-c", script] });
  await operator.runs.create({ name: "line", command: script, cpus: 0.1 });
  await operator.runs.create({ name: "list", command: ["sh", "-c", script], cpus: 0.1 });
  await cluster.advance(5_000);
  const names = ["service script", "task script", "job line", "job list", "run line", "run list"];
  for (const name of names) {
    const { out } = await start(`describe ${name}`).end();
    expect(out, name).toMatch(/if true; then\n( +) {4}echo \?\[8m\n\1fi\n/);
  }
});
