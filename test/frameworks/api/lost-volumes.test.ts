/** Every message about a lost volume leads to its backup. The tests play restic's part. */

import { expect, onTestFinished, test, vi } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { unfolded } from "../../support/status.ts";
import { exported, importInto } from "../support/backup.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const backup = { schedule: "0 0 29 2 *", repository: "/a", secrets: { RESTIC_PASSWORD: "key" } };
const backups = [{ id: "abcdef01", time: "2026-01-01T00:00:00.000Z", volumes: ["data"] }];
const OWN = { volumes: [{ name: "data", size: 10 }] };
const SHARED = { volumes: [{ shared: "data", path: "data" }] };
const ONE = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };

async function open(apps, backedUp?: string) {
  const project = await openProject([machine("a")]);
  const { cluster, operator, apply, cli } = project;
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const data = Buffer.from(JSON.stringify({ backups }));
  cluster.onLaunch = (task) =>
    task.info.rimrock_terms.backup ? task.report({ state: "TASK_FINISHED", data }) : task.run();
  await apply(...apps);
  if (backedUp) expect(await cli(`volume backup ${backedUp}`)).toMatchObject({ code: 0 });
  await cluster.advance(3_600_000);
  return project;
}

async function loseMachine(apps, backedUp?: string) {
  const project = await open(apps, backedUp);
  const { cluster, cli, start, get } = project;
  cluster.agents[0].disconnect();
  await cluster.advance(600_000);
  // While the agent is connected, a drain advises a move. Afterward, its plan lists only the
  // instances that wait for the agent.
  const waits = apps.some((it) => it.upgradeStrategy || it.volumes?.[0].name);
  const texts = waits ? { drain: (await cli("agent drain a --plan")).out } : {};
  for (const agent of [machine("tiny", 0.5), machine("b")]) await cluster.addAgent(agent);
  const kill = `service kill /shop/db ${(await get("db")).instances[0].id} --replace`;
  for (const line of [
    "status",
    "why /shop/db",
    "describe /shop/db",
    "volume list",
    "agent gone a",
    kill,
  ]) {
    const { out, err } = await start(line, { answer: "n\n" }).end();
    texts[line] = (line === "status" ? unfolded(out) : out) + err;
  }
  texts.event = (await cluster.request("GET", "/events/search?types=service.stuck")).text;
  return { ...project, texts };
}

test.each(
  sample(2, [
    ["/shop/db", [app("db", { ...OWN, rimrock: { backup } })]],
    ["/shop/db", [app("db", { ...SHARED, ...ONE, rimrock: { backup } })]],
    ["/shop/db --member 0", [app("db", { ...OWN, rimrock: { backup, set: {} } })]],
    ["/shop/saver", [app("db", SHARED), app("saver", { ...SHARED, rimrock: { backup } })]],
  ]),
)("all advice names the restore of %s first, and it works (%#)", async (target, apps) => {
  const { texts, cli, get, cluster } = await loseMachine(apps, target);
  const command = `volume restore ${target} --agent auto`;
  for (const [where, text] of Object.entries(texts))
    expect
      .soft(text.split(/empty volumes|agent gone/)[0], where)
      .toMatch(new RegExp(`abcdef01\\) is [^;]+ old;.*${command}`));
  const { code, err } = await cli(command);
  expect(code, err).toBe(0);
  await cluster.advance(10_000);
  expect((await get("db")).instances).toMatchObject([{ hostname: "b", state: "running" }]);
});

test.each([OWN, SHARED])("a volume deleted after the export is restored: %j", async (data) => {
  const old = await open([app("db", { ...data, rimrock: { backup } })], "/shop/db");
  const file = await exported(old.cluster);
  await old.run("delete /shop/db --volumes --wait");
  await old.cluster.advance(10_000);
  const [agent] = old.cluster.agents;
  agent.disconnect();
  const { cluster, operator, cli, get } = await openProject([], {
    seed: 2,
    nowMs: old.cluster.nowMs(),
  });
  cluster.onLaunch = old.cluster.onLaunch;
  await importInto(cluster, file);
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  agent.moveTo(cluster);
  await cluster.advance(200_000);
  const command = "volume restore /shop/db --agent auto";
  expect
    .soft(unfolded((await cli("status")).out))
    .toMatch(new RegExp(`no longer exists.*abcdef01.*${command}`));
  const { code, err } = await cli(command);
  expect(code, err).toBe(0);
  await cluster.advance(10_000);
  expect((await get("db")).state).toBe("running");
});

test("all advice says so if there is no backup", async () => {
  const { texts } = await loseMachine([app("db", OWN)]);
  for (const [where, text] of Object.entries(texts))
    expect(text, where).toContain("There is no backup of 'data'");
});

test("status warns of a disk that is filling up", async () => {
  const { cli } = await openProject([
    machine("a"),
    machine("b", 1, { attributes: "disk.pressure:90" }),
  ]);
  expect((await cli("status")).out).toMatch(/1 problem.*agent b is filling up.*90 %/s);
});

test("--agent auto leaves a deactivated agent for one that can run the service", async () => {
  const apps = [app("db", { ...SHARED, rimrock: { backup } })];
  const { cluster, cli, get } = await open(apps, "/shop/db");
  await cluster.addAgent(machine("old", 8, { lacks: ["shared_volumes"] }));
  await cluster.addAgent(machine("b", 8, { lacks: ["cgroups", "images"] }));
  await cli("agent deactivate a");
  const { code, err } = await cli("volume restore /shop/db --agent auto");
  expect(code, err).toBe(0);
  expect((await get("db")).instances).toMatchObject([{ hostname: "b" }]);
});

/** The old cluster's agents share a hostname and never connect. A new one is also S0. */
async function importElsewhere(more = []) {
  const apps = [app("db", { ...OWN, rimrock: { backup } }), app("web", { instances: 2 })];
  const old = await open([...apps, ...more], "/shop/db");
  await old.cluster.addAgent(machine("a"));
  const file = await exported(old.cluster);
  const project = await openProject([], { seed: 2, nowMs: old.cluster.nowMs() });
  const { cluster, operator } = project;
  const clock = vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => clock.mockRestore());
  cluster.onLaunch = old.cluster.onLaunch;
  const fresh = await cluster.addAgent(machine("b"));
  fresh.disconnect();
  await cluster.until(importInto(cluster, file));
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  fresh.moveTo(cluster);
  await cluster.advance(5_000);
  return { ...project, oldIds: old.cluster.agents.map(({ id }) => id) };
}

test("after an import, suggested commands name one agent, and problems differ", async () => {
  const { cluster, cli, oldIds } = await importElsewhere();
  await cluster.advance(600_000);
  const { out } = await cli("status --all");
  expect.soft(new Set(out.match(/^ {2}Agent .*/gm)).size).toBe(2);
  const commands = out.match(/agent show \S+/g);
  expect(commands).toHaveLength(2);
  for (const [at, command] of commands.toSorted().entries()) {
    const shown = await cli(command);
    expect(shown.out + shown.err).toContain(`rimrock agent gone ${at ? "S1" : oldIds[0]}`);
  }
  expect((await cli(`agent gone ${oldIds[0]} --yes`)).code).toBe(0);
});

test("after an import, the advice for a service names one agent", async () => {
  const { cluster, cli, oldIds } = await importElsewhere([
    app("one", { ...ONE, unreachableStrategy: "disabled" }),
  ]);
  await cluster.advance(600_000);
  expect((await cli("why /shop/one")).out).toContain(`rimrock agent gone ${oldIds[0]}`);
});

test("a list of backups says what it waits for", async () => {
  const { cluster, start } = await importElsewhere();
  const command = start("volume backups /shop/db");
  await command.says("Waiting for an agent to read the repository");
  await cluster.advance(130_000);
  await command.end();
});

test("removing an agent after a restore asks for no second one, and is not a crash", async () => {
  const { cluster, cli, oldIds } = await importElsewhere();
  await cluster.advance(100_000);
  expect((await cli("volume restore /shop/db --agent auto")).code).toBe(0);
  const { err } = await cli(`agent gone ${oldIds.join(" ")} --yes`);
  expect.soft(err).toContain("already uses another volume");
  await cluster.advance(10_000);
  expect((await cli("status")).out).not.toMatch(/crashed|is down/);
});

test.each([OWN, SHARED])("status names a copy that returns after a restore: %j", async (data) => {
  const apps = [app("db", { ...data, ...ONE, rimrock: { backup } })];
  const { cli, cluster, volumes } = await loseMachine(apps, "/shop/db");
  const [old] = await volumes();
  const status = async () => unfolded((await cli("status --all")).out);
  expect(await cli("volume restore /shop/db --agent auto")).toMatchObject({ code: 0 });
  expect(await status()).not.toContain("newer data");
  expect(await status()).toMatch(/volumes +1 detached/);
  cluster.restartFramework();
  cluster.agents[0].reconnect();
  await cluster.advance(60_000);
  expect(await status()).toMatch(new RegExp(`${old.name} on a is reachable again.*newer data`));
  expect((await cli("volume list")).err).not.toContain("volume delete");
  await cli(`volume delete ${old.name}`);
  expect(await status()).not.toMatch(/newer data|detached/);
});

test("the list names the copies that restores have left", async () => {
  const { cli, volumes } = await open([app("db", { ...SHARED, rimrock: { backup } })], "/shop/db");
  const [old] = await volumes();
  await cli("volume restore /shop/db");
  expect((await cli("volume list")).err).toContain(`rimrock volume delete ${old.name}`);
  expect((await cli("status")).out).not.toContain("newer data");
});

test("the backups of a renamed service stay on record, and the advice works", async () => {
  const db = (id) => app(id, { ...SHARED, ...ONE, rimrock: { backup } });
  const { apply, cli, cluster, volumes } = await open([db("db")], "/shop/db");
  await apply(db("pg"));
  cluster.agents[0].disconnect();
  await cluster.advance(600_000);
  await cluster.addAgent(machine("b"));
  const command = "volume restore /shop/pg --from /shop/db --agent auto";
  expect(await volumes()).toMatchObject([
    { last_backup: expect.any(String), recovery: expect.stringContaining(command) },
  ]);
  expect((await cli("why /shop/pg")).out).not.toContain("no backup");
  expect(await cli(command)).toMatchObject({ code: 0 });
});
