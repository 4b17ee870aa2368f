/** Schedules, reports and permissions of backups. The tests play the agents' part. */

import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { backUpService, listBackups, Operator, restoreService } from "../../../worker/sdk/index.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { textHash } from "../../../worker/std/text-hash.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const MINUTE = 60_000;
const BACKUP = {
  schedule: "0 0 29 2 *",
  repository: "/srv/ok",
  secrets: { RESTIC_PASSWORD: "key" },
};
const HOURLY = { schedule: "0 * * * *" };
const SAVED = {
  backups: [{ id: "abcdef01", time: "2026-01-01T00:00:00.000Z", volumes: ["data"], bytes: 900 }],
};
const shared = (...names) => ({ volumes: names.map((name) => ({ shared: name, path: name })) });
const db = (backup = {}, { rimrock, ...more } = {}) =>
  app("db", {
    volumes: [{ name: "data", size: 10 }],
    ...more,
    rimrock: { ...rimrock, backup: { ...BACKUP, ...backup } },
  });

async function open(agents = [machine("a")], options = {}) {
  // An hourly schedule must not become due while a test is still deploying.
  const nowMs = Date.UTC(2030, 0, 1);
  const project = await openProject(agents, { nowMs, ...options });
  const { cluster, operator } = project;
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const termsOf = (task) => task.info.rimrock_terms.backup;
  const active = () => cluster.tasks().filter(termsOf);
  const report = (task, body) =>
    task.report({
      state: body.problem ? "TASK_FAILED" : "TASK_FINISHED",
      data: Buffer.from(JSON.stringify({ backups: [], ...body })),
    });
  return {
    ...project,
    /** Runs an operation of the SDK on the cluster's time. */
    async perform(operation, ...args) {
      const timers = new Set();
      const after = (ms, callback) => {
        const timer = { dueMs: cluster.nowMs() + ms, callback };
        timers.add(timer);
        return () => timers.delete(timer);
      };
      const clock = { now: () => cluster.nowMs(), after };
      const requests = [];
      const transport = inProcessTransport((request) => {
        requests.push(cluster.fetch(request));
        return requests.at(-1);
      });
      const result = operation(new Operator({ master: cluster.url, transport, clock }), ...args);
      let isOver = false;
      void Promise.allSettled([result]).then(() => {
        isOver = true;
      });
      while (!isOver) {
        await new Promise(setImmediate);
        await Promise.allSettled(requests.splice(0));
        await cluster.advance(250);
        for (const it of timers) if (it.dueMs <= clock.now() && timers.delete(it)) it.callback();
      }
      return await result;
    },
    active: () => active().map(termsOf),
    status: async () => (await project.cli("status")).out,
    events: async (verb) =>
      (await cluster.request("GET", `/events/search?types=service.${verb}`)).json.events.length,
    async finish(body) {
      report(active()[0], body);
      await cluster.advance(5_000);
    },
    respond(bodyOf) {
      const { onLaunch } = cluster;
      cluster.onLaunch = (task) =>
        termsOf(task) ? report(task, bodyOf(termsOf(task))) : onLaunch(task);
    },
  };
}

test("a scheduled backup runs without free CPUs, and a failure is reported until a retry succeeds", async () => {
  const { apply, cluster, active, finish, status, events, volumes, cli } = await open([
    machine("a", 1),
  ]);
  await apply(db(HOURLY));
  expect(active()).toEqual([]);
  await cluster.advance(60 * MINUTE);
  expect(active()).toMatchObject([
    { series: "/shop/db", keep_good: 7, may_create: true, volume_ids: [(await volumes())[0].id] },
  ]);
  for (const _ of [1, 2]) {
    await finish({ problem: "a disk is full" });
    expect(await status()).toContain("a disk is full");
    await cluster.advance(15 * MINUTE);
  }
  await finish(SAVED);
  expect(await status()).not.toMatch(/backup/);
  expect([await events("backup_failed"), await events("backed_up")]).toEqual([1, 1]);
  expect((await cli("volume list")).out).toContain("BACKUP");
  expect((await volumes())[0].last_backup).toBeDefined();
  await cluster.advance(60 * MINUTE);
  expect(active()).toMatchObject([{ may_create: false }]);
});

test.each([
  [{ problem: "a disk is full" }, 1],
  [SAVED, 0],
])("removing the schedule is an event only if that ends an alert: %j", async (result, count) => {
  const { apply, cluster, finish, events } = await open();
  await apply(db(HOURLY));
  await cluster.advance(60 * MINUTE);
  await finish(result);
  await apply({ ...db(), rimrock: {} });
  expect(await events("backup_disabled")).toBe(count);
});

test("the alert for an overdue backup ends when the backup is no longer due", async () => {
  const { apply, cluster, events } = await open();
  await apply(db(HOURLY));
  await cluster.advance(121 * MINUTE);
  await apply(db({ schedule: "0 0 29 2 *" }));
  expect([await events("backup_overdue"), await events("backup_resolved")]).toEqual([1, 1]);
});

test("a backup that hangs is overdue, is not started twice, and ends with its service", async () => {
  const { apply, cluster, active, status, events, run } = await open();
  await apply(db(HOURLY));
  await cluster.advance(121 * MINUTE);
  expect(await status()).toContain("overdue");
  expect([active().length, await events("backup_overdue")]).toEqual([1, 1]);
  await run("delete /shop -y");
  expect(cluster.tasks()).toEqual([]);
});

test("a stopped service catches up when it starts, and a dead machine is reported", async () => {
  const { apply, cluster, active, status, run, task, cli } = await open();
  await apply(db({ ...HOURLY, command: "dump" }));
  await run("stop /shop/db");
  await cluster.advance(121 * MINUTE);
  expect([active(), await status()]).toEqual([[], expect.not.stringContaining("backup")]);
  expect((await cli("volume backup /shop/db")).err).toContain("needs a ready instance");
  await run("start /shop/db");
  expect([active().length, await status()]).toEqual([1, expect.not.stringContaining("overdue")]);
  expect(task("serve").info.rimrock_terms.restart.mode).toBe("crash");
  task("serve").agent.disconnect();
  await cluster.advance(65 * MINUTE);
  expect(await status()).toContain("agent a is unreachable");
  expect((await cli("volume restore /shop/db")).err).toContain("--agent");
});

test("the members of a set take turns at one repository", async () => {
  const { apply, cluster, active, finish, cli } = await open();
  await apply(db(HOURLY, { instances: 2, rimrock: { set: {} } }));
  await cluster.advance(70 * MINUTE);
  for (const series of ["/shop/db#0", "/shop/db#1"]) {
    expect(active()).toMatchObject([{ series }]);
    await finish(SAVED);
  }
  expect((await cli("volume backup /shop/db")).err).toContain("--member");
});

test("the alert of a set lasts until no member's backup fails", async () => {
  const { apply, cluster, finish, events } = await open();
  await apply(db(HOURLY, { instances: 2, rimrock: { set: {} } }));
  await cluster.advance(60 * MINUTE);
  await finish({ problem: "a disk is full" });
  await finish(SAVED);
  expect([await events("backed_up"), await events("backup_resolved")]).toEqual([1, 0]);
  await cluster.advance(15 * MINUTE);
  await finish(SAVED);
  expect([await events("backed_up"), await events("backup_resolved")]).toEqual([2, 1]);
});

test("a restore from a dead machine fills the volumes that move along from their own backups", async () => {
  const { apply, cluster, task, cli, respond, hosts, volumes } = await open([
    machine("a"),
    machine("b"),
  ]);
  await apply(
    db({}, shared("data")),
    db({ volumes: ["media"] }, { id: "web", ...shared("data", "media", "cache") }),
  );
  const restored = [];
  respond(({ action, series, volume_ids }) => {
    if (action === "restore")
      restored.push(`${series} ${volume_ids.map((it) => it.split("#")[1])}`);
    return series === "/shop/db"
      ? SAVED
      : { backups: [{ ...SAVED.backups[0], volumes: ["media"] }] };
  });
  const { agent } = task("serve");
  const other = agent.hostname === "a" ? "b" : "a";
  agent.disconnect();
  await cluster.advance(2 * MINUTE);
  // The command polls in real time, while the cluster's time passes only on request.
  const ticks = setInterval(() => cluster.advance(200), 50);
  const restore = `volume restore /shop/db --agent ${other}`;
  const before = await volumes();
  const refused = await cli(restore);
  const after = (await volumes()).filter(({ state }) => state === before[0].state);
  restored.length = 0;
  const { code, err, out } = await cli(`${restore} --yes`).finally(() => clearInterval(ticks));
  expect([refused.code, refused.err]).toEqual([1, expect.stringContaining("--yes")]);
  expect(after.map(({ id }) => id)).toEqual(before.map(({ id }) => id));
  expect([code, err]).toEqual([0, expect.stringContaining("'cache', so it starts empty")]);
  const proposed = before.filter(({ name }) => out.includes(name));
  expect(proposed.map(({ path }) => path)).toEqual(["data"]);
  expect(restored).toEqual(["/shop/db data", "/shop/web media"]);
  agent.reconnect();
  await cluster.advance(MINUTE);
  expect(hosts()).toEqual([other]);
}, 30_000);

test("a backup waits for a restore, and is not made up on the restored volumes", async () => {
  const { apply, cluster, operator, active, finish, run } = await open();
  await apply(db(HOURLY));
  const call = (verb, ...args) => cluster.until(operator.volumes[verb](...args));
  const [{ id }] = (await call("create", "/shop/db", { agent: cluster.agents[0].id })).volumes;
  await cluster.advance(5_000);
  await call("startBackupTask", {
    service: "/shop/db",
    action: "restore",
    backup: "abcdef01",
    volume: [id],
  });
  await cluster.advance(70 * MINUTE - (cluster.nowMs() % (60 * MINUTE)));
  expect(active()).toMatchObject([{ action: "restore" }]);
  await run("stop /shop/db");
  await call("attach", id);
  await finish({});
  await run("start /shop/db");
  await cluster.advance(30 * MINUTE);
  expect(active()).toEqual([]);
  await cluster.advance(30 * MINUTE);
  expect(active()).toMatchObject([{ action: "backup", volume_ids: [id] }]);
});

test("a repository that was used is initialized again only on request", async () => {
  const { apply, cluster, operator, active, finish } = await open();
  await apply(db());
  for (const [init, may_create] of [
    [undefined, true],
    [undefined, false],
    [true, true],
  ]) {
    await cluster.until(
      operator.volumes.startBackupTask({ service: "/shop/db", action: "backup", init }),
    );
    await cluster.advance(5_000);
    expect(active()).toMatchObject([{ may_create }]);
    await finish(SAVED);
  }
});

test.each([
  ["db", []],
  ["web", ["backup"]],
])(
  "a restore of %s does not overlap a backup, and precedes waiting ones",
  async (name, awaited) => {
    const { apply, cluster, operator, active, finish } = await open();
    await apply(db(), db({}, { id: "web" }));
    const call = async (verb, ...args) => {
      const result = await cluster.until(operator.volumes[verb](...args));
      await cluster.advance(5_000);
      return result;
    };
    const service = `/shop/${name}`;
    const [{ id }] = (await call("create", service, { agent: cluster.agents[0].id })).volumes;
    await call("startBackupTask", { service: "/shop/db", action: "backup" });
    await call("startBackupTask", { service, action: "backup" });
    await call("startBackupTask", { service, action: "restore", backup: "abcdef01", volume: [id] });
    await cluster.advance(5 * MINUTE);
    for (const action of [...awaited, "restore", "backup"]) {
      expect(active()).toMatchObject([{ action }]);
      await finish(SAVED);
    }
  },
);

test("a change of volumes delays a due backup by an hour", async () => {
  const { apply, cluster, active, finish, status, events } = await open();
  const schedule = `R/${new Date(cluster.nowMs() + 10 * MINUTE).toISOString().slice(0, 19)}Z/P1D`;
  await apply(db({ schedule }, shared("data", "dump")));
  await cluster.advance(11 * MINUTE);
  await finish({ problem: "a disk is full" });
  await apply(db({ schedule, volumes: ["dump"] }, shared("data", "dump")));
  await cluster.advance(50 * MINUTE);
  expect(active()).toEqual([]);
  await cluster.advance(11 * MINUTE);
  expect(active()).toHaveLength(1);
  await finish(SAVED);
  expect([await status(), await events("backup_overdue")]).toEqual([
    expect.not.stringContaining("backup"),
    0,
  ]);
});

test("the plan of a change that ends the backups has a warning, and a rollback keeps them", async () => {
  const { apply, cluster, operator } = await open();
  const plain = app("/shop/db", { volumes: [{ name: "data", size: 10 }] });
  const plan = async (verb, what) =>
    JSON.stringify(await cluster.until(operator.services[verb](what, { plan: true })));
  await apply(plain);
  await apply(db());
  expect(await plan("deploy", plain)).toContain("no longer be backed up");
  expect(await plan("rollback", "/shop/db")).toContain("keeps the current rimrock.backup");
  expect(await plan("deploy", db(HOURLY, { id: "/shop/db" }))).not.toContain("no longer");
});

test("mistakes in the definition are rejected", async () => {
  const { deploy } = await open();
  for (const [definition, message] of [
    [db({ repository: "sftp:host:/path" }), "must be like s3:"],
    [db({ repository: "s3:https://s3.example.test/b" }), "is required for S3"],
    [db({ secrets: { RESTIC_PASSWORD: "key", RESTIC_PASSWORD_COMMAND: "key" } }), "_COMMAND"],
    [db({ secrets: { RESTIC_PASSWORD: "typo" } }), "typo"],
    [db({ schedule: "often" }), "schedule"],
    [db({ schedule: "0 0 31 2 *" }), "never"],
    [db({ schedule: "R3/2030-01-01T00:00:00Z/P1D" }), "forever"],
    [db({ keep: 0 }), "keep"],
    [db({ volumes: ["other"] }), "must name volumes"],
    [db({}, { volumes: [] }), "needs a persistent or shared volume"],
    [db({}, { instances: 2 }), "rimrock.set"],
  ]) {
    const { code, err } = await deploy(definition);
    expect([code > 0, err]).toEqual([true, expect.stringContaining(message)]);
  }
});

test("a tenant reaches no host path, secret, backup or volume of others", async () => {
  const { cluster, operator, apply, cli, volumes } = await open(undefined, { secure: true });
  await apply(db());
  await operator.isolation.set({ mode: "strict", allow: { host_paths: ["/srv/ok"] } });
  const token = await cluster.token({ kind: "framework", principal: "team", roles: ["team"] });
  const post = async (path, body) => (await cluster.request("POST", path, body, { token })).text;
  const save = (backup) => post("/services", db(backup, { role: "team" }));
  expect(await save({ repository: "/srv/other" })).toContain("Strict isolation");
  expect(await save()).toContain("may not use it");
  await cli("secret allow key --principal team");
  expect(await save()).toContain('"deployment"');
  const route = "/volumes/backup-tasks?backup=abcdef01";
  expect(await post(`${route}&action=list&service=/shop/db`)).toContain("no service");
  for (const action of ["list&from=/shop/db", "list&from=shop/db%230"])
    expect(await post(`${route}&service=db&action=${action}`)).toContain("Not authorized");
  const { name } = (await volumes()).find(({ service }) => service === "/shop/db");
  expect(await post(`${route}&action=restore&service=db&volume=${name}`)).toContain("no volume");
});

test.each([shared("data"), {}])(
  "a machine without free CPUs and memory is backed up and restored: %j",
  async (fields) => {
    const { apply, respond, perform, volumes, cli } = await open();
    await apply(db({}, { cpus: 8, mem: 4096, ...fields }));
    respond(() => SAVED);
    expect((await cli("service show /shop/db")).out).toContain("no backup yet");
    await perform(backUpService, "/shop/db");
    expect((await cli("service show /shop/db")).out).not.toContain("no backup");
    const [old] = await volumes();
    expect((await perform(restoreService, "/shop/db")).replaced).toMatchObject([
      { id: old.id, state: "detached" },
    ]);
  },
);

test("a failing dump fails its pipeline, and a shell without pipefail still runs it", async () => {
  const { apply, cluster, active, finish, status } = await open();
  await apply(db({ ...HOURLY, command: "$0 | cat" }));
  await cluster.advance(60 * MINUTE);
  const [{ command }] = active();
  expect(() => execFileSync("bash", ["-c", command, "false"])).toThrow();
  expect(String(execFileSync("sh", ["-c", command, "echo rows"]))).toBe("rows\n");
  // Debian's dash has no pipefail.
  expect(() => execFileSync("sh", ["-c", command, "false"])).toThrow();
  const withoutBash = ["-c", `PATH=/nowhere; cat() { :; }; ${command}`, "false"];
  expect(() => execFileSync("sh", withoutBash, { stdio: "ignore" })).toThrow();
  await finish({ problem: "on a, the backup's command exited with status 141" });
  expect(await status()).toContain("|| true");
});

test("an older agent deletes no backup, and does not restore a suspect one", async () => {
  const { apply, respond, perform, get, status } = await open();
  await apply(db());
  const unchecked = { ...SAVED.backups[0], bytes: undefined };
  const suspect = { ...unchecked, id: "abcdef02", tag: "suspect=it+shrank" };
  const [keeps, warnings] = [[], []];
  respond(({ action, keep }) => {
    keeps.push(keep);
    return { backups: action === "list" ? [unchecked, suspect] : [unchecked] };
  });
  await perform(backUpService, "/shop/db");
  expect(keeps[0]).toBeGreaterThan(1e9);
  expect((await get("db")).warnings.join()).toContain("rimrock agent upgrade");
  expect(await status()).toContain("too old");
  const { backup } = await perform(restoreService, "/shop/db", {
    onWarning: (it) => warnings.push(it),
  });
  expect([backup.id, warnings]).toEqual([
    "abcdef01",
    [expect.stringMatching(/abcdef02.*it shrank/)],
  ]);
});

test("a trial restore needs no backup settings, and leaves the original alone", async () => {
  const { apply, deploy, respond, perform, get, cli } = await open();
  await apply(db({}, shared("data")), app("twin", shared("data")));
  await deploy(app("/trial/db", shared("data")));
  expect((await cli("service show /trial/db")).out).toContain("No backup is configured");
  const asked = [];
  respond(({ action, series }) => {
    asked.push(`${action} ${series}`);
    return SAVED;
  });
  const { instances, volumes } = await get("db");
  const from = "/shop/db";
  await expect(
    perform(restoreService, "/trial/db", { from, confirm: () => false }),
  ).rejects.toThrow("canceled");
  await perform(restoreService, "/trial/db", { from });
  expect(asked).toEqual(["list /shop/db", "list /shop/db", "restore /shop/db"]);
  await expect(perform(restoreService, "/shop/twin", { from })).rejects.toThrow("another project");
  expect(await get("db")).toMatchObject({ instances, volumes });
});

test("a renamed service points to its former backups even after its own first one", async () => {
  const { apply, respond, perform } = await open();
  await apply(db(), db({}, { id: "web" }));
  respond(() => ({ ...SAVED, others: ["/old/db", "/shop/web"] }));
  const warnings = [];
  await perform(listBackups, "/shop/db", { onWarning: (it) => warnings.push(it) });
  expect(warnings).toEqual([expect.stringMatching(/restore \/shop\/db --from \/old\/db$/)]);
});

test("a suspect backup is a problem until a restore, and advice names the good one", async () => {
  const { apply, respond, perform, status, task, cluster } = await open();
  await apply(db());
  const [good] = SAVED.backups;
  const backups = [{ ...good, id: "abcdef02", suspect: "it shrank" }];
  respond(({ action }) => (action === "backup" ? { backups, good, problem: "it shrank" } : SAVED));
  await expect(perform(backUpService, "/shop/db")).rejects.toThrow("it shrank");
  expect(await status()).toContain("it shrank");
  await perform(restoreService, "/shop/db");
  expect(await status()).not.toContain("it shrank");
  task("serve").agent.disconnect();
  await cluster.advance(20 * MINUTE);
  expect(await status()).toContain(good.id);
  expect(await status()).not.toMatch(/no\s+backup/);
});

test("a backup that is only found in the repository counts for the volumes that it copied", async () => {
  const { apply, respond, perform, volumes } = await open();
  await apply(db());
  const tag = `rimrock-${textHash((await volumes())[0].id)}`;
  const other = { ...SAVED.backups[0], id: "abcdef00", tag: "rimrock-1" };
  respond(() => ({ backups: [other] }));
  await perform(listBackups, "/shop/db");
  expect((await volumes())[0].last_backup).toBeUndefined();
  respond(() => ({ backups: [other, { ...SAVED.backups[0], tag }] }));
  await perform(listBackups, "/shop/db");
  expect((await volumes())[0].last_backup).toBeDefined();
});

test("a member of a set is led to the backups from before its service was a set", async () => {
  const { apply, respond, perform } = await open();
  await apply(db({}, { rimrock: { set: {} } }));
  respond(({ series }) => (series === "/shop/db" ? SAVED : { others: ["/shop/db"] }));
  const warnings = [];
  await perform(listBackups, "/shop/db", { member: 0, onWarning: (it) => warnings.push(it) });
  const from = warnings[0].split(" ").at(-1);
  const { backup } = await perform(restoreService, "/shop/db", { member: 0, from });
  expect(backup.id).toBe("abcdef01");
});

test("two databases on a private network without a tunnel are restored one by one", async () => {
  const { apply, respond, perform, task, cluster, get } = await open([machine("a"), machine("b")]);
  const networks = [{ name: "rimrock-private" }];
  await apply(db({}, { networks }), db({}, { id: "wiki", networks }));
  respond(() => SAVED);
  const dead = task("serve").agent;
  const agent = cluster.agents.find((it) => it !== dead).id;
  dead.disconnect();
  await cluster.advance(2 * MINUTE);
  for (const name of ["db", "wiki"]) {
    await perform(restoreService, `/shop/${name}`, { agent });
    expect((await get(name)).counts.ready).toBe(1);
  }
});
