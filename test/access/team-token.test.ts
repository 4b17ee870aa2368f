/** `rimrock token create --team`, and what the colleague can then do. */
import { expect, test } from "vitest";
import { machine, openProject } from "../frameworks/api/project.ts";
import { app } from "../frameworks/api/shell.ts";
import { SITE, User } from "./user.ts";

test("--team prints the line that logs the colleague in, and warns unless isolation is strict", async () => {
  const admin = await User.admin();
  const { out, err } = await admin.run("token create --team physics --description alice");
  const [, token, login] = /^ {2}echo (\S+) \| rimrock (.*)$/m.exec(err) ?? [];
  expect([`${token}\n`, login]).toEqual([out, `login ${SITE}`]);
  expect(err).toContain("rimrock isolation set strict");
  const colleague = new User(admin.site);
  expect(await colleague.json(login, { input: `${token}\n` })).toMatchObject({
    principal: "physics",
    roles: ["physics"],
  });
  const [{ created, expires, description }] = await admin.json("token list");
  expect([(Date.parse(expires) - Date.parse(created)) / 86_400_000, description]).toEqual([
    expect.closeTo(90),
    "alice",
  ]);
  await admin.json("isolation set trusted");
  expect((await admin.run("token create --team ml")).err).toContain("Isolation is not strict");
  await admin.json("isolation set strict");
  expect((await admin.run("token create --team ml")).err).not.toContain("Isolation");
});

test.each([
  ["--team *", "specify one team"],
  ["--team a/%", "specify one team"],
  ["--team=", "specify one team"],
  ["--team a --kind operator", "either --team or --kind"],
  ["--team a --role b", "either --team or --role"],
  ["", "for a colleague, use --team"],
])("token create %s creates nothing", async (flags, message) => {
  const admin = await User.admin();
  expect(await admin.refusal(`token create ${flags}`.trim())).toContain(message);
  expect(await admin.json("token list")).toEqual([]);
});

test("colleagues share their team's work, and cannot touch another team's", async () => {
  const it = await openProject([machine("a")]);
  const invited = async (team) => {
    const RIMROCK_TOKEN = (await it.cli(`token create --team ${team}`)).out.trim();
    return (line, input) => it.start(line, { input, environment: { RIMROCK_TOKEN } }).end();
  };
  const [alice, bob, other] = [
    await invited("physics"),
    await invited("physics"),
    await invited("ml"),
  ];
  expect(await alice("apply -f - -y", app("/sim"))).toMatchObject({ code: 0 });
  expect(await alice("run -d --name fit work")).toMatchObject({ code: 0 });
  await it.cluster.advance(5_000);
  expect((await it.cli("task list")).out).toMatch(/ \/sim +TASK_RUNNING .* physics +a$/m);
  expect((await bob("service list -o name")).out).toBe("/sim\n");
  expect((await bob("ui --print")).out).toContain("/ui/#code=");
  for (const line of ["service list -o name", "runs list -o name"])
    expect((await other(line)).out, line).toBe("");
  const forbidden = [
    ...["logs /sim", "service logs /sim", "runs logs fit", "exec /sim -- id", "service stop /sim"],
    ...["service delete /sim -y", "runs kill fit -y", "run -d --role physics work"],
    "token create --team physics",
  ];
  for (const line of forbidden) expect((await other(line)).code, line).toBe(1);
  for (const taken of [app("/sim", { cmd: "other" }), app("/own", { role: "physics" })])
    expect((await other("apply -f - -y", taken)).code).toBe(1);
  await it.cluster.advance(5_000);
  expect(it.running()).toEqual(["serve", "work"]);
  expect(await bob("service stop /sim")).toMatchObject({ code: 0 });
});

test("a team token does not take the name of a principal that has other rights", async () => {
  const admin = await User.admin();
  await admin.json("token create --kind framework --principal ops --role prod");
  expect(await admin.refusal("token create --team ops")).toContain("choose another name");
  expect(await admin.json("token list")).toHaveLength(1);
  await admin.json("token create --team ops --principal ops-team");
});
