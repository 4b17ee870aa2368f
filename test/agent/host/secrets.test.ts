/** A real agent resolves references, and keeps the values to itself. */
import { spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, expect, test } from "vitest";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { requirement } from "../../support/require.ts";
import { endMasters, joined } from "./agent-lab.ts";
import { cleanUp, startAgent } from "./agent-process.ts";
import type { FakeMaster } from "./fake-master.ts";
import { reference, secretVolumes, withVariable } from "./secret-parts.ts";

afterEach(endMasters);
afterAll(() => cleanUp());

const MARKER = /swordfish|c3dvcmRmaXNo/;
/** A condition on `$S` that does not spell the marker. */
const HAS_IT = 'test "$S" = sword"fish"';
const db = reference("db");

function files(secret: mesos.Secret, ...paths: string[]): mesos.ContainerInfo {
  return { type: "MESOS", volumes: secretVolumes(secret, ...paths) };
}

function kill(master: FakeMaster, taskId: string, run_number: bigint) {
  const kill_task = { framework_id: { value: "f1" }, task_id: { value: taskId }, run_number };
  master.send({ type: "KILL_TASK", kill_task });
  return master.state(taskId, "TASK_KILLED");
}

test("a task and its checks get their secrets, across a restart, and nothing else does", async () => {
  const { master, workDirectory, agent, args } = await joined();
  master.secrets.set("db", Buffer.from("swordfish"));
  master.secrets.set("json", Buffer.from('\ufeff{"code": 7}\r\n'));
  master.refusals.set("secrets", { status: 503, body: "" });
  const variables = [{ name: "CODE", type: "SECRET", secret: reference("json", "code") } as const];
  const command = {
    value: `${HAS_IT} && test "$(cat keys/db)" = "$S" && exit $CODE`,
    environment: { variables },
  };
  const run = master.run("t1", "", {
    command: withVariable(`${HAS_IT} && exec sleep 1000`, db),
    container: files(db, "keys/db"),
    check: { type: "COMMAND", command: { command }, delay_seconds: 0, interval_seconds: 0.1 },
  });
  const codes = () =>
    new Set(master.updates.flatMap(({ status }) => status.check_status?.command?.exit_code ?? []));
  await master.until("the check has run", () => codes().has(7) || undefined);
  const path = "/frameworks/f1/executors/t1/runs/latest/keys/db";
  expect((await master.call({ type: "READ_FILE", read_file: { path, offset: 0n } })).status).toBe(
    404,
  );

  agent.child.kill("SIGKILL");
  await agent.ended;
  mkdirSync(join(workDirectory, "secrets/left-by-a-crash"));
  master.secrets.set("json", Buffer.from('{"code": "8"}'));
  master.refusals.set("secrets", { status: 403, body: "" });
  const next = await startAgent(args);
  await master.until("the check has run again", () => codes().has(8) || undefined);
  expect([...codes()]).toEqual([7, 8]);
  await kill(master, "t1", run);
  expect(readdirSync(join(workDirectory, "secrets"))).toEqual([]);
  expect(
    spawnSync("grep", ["-rlE", MARKER.source, workDirectory], { encoding: "utf8" }).stdout,
  ).toBe("");
  expect(agent.log() + next.log()).not.toMatch(MARKER);
});

test("groups and executors get secrets too; failures and answers quote none", async () => {
  const { master, agent } = await joined();
  master.secrets.set("db", Buffer.from("swordfish")).set("binary", Buffer.from("swordfish\0"));
  master.secrets.set("json", Buffer.from("{}")).set("stale", undefined);
  const inline = { type: "VALUE", value: { data: Buffer.from("swordfish") } } as const;
  const parts = {
    command: withVariable(`${HAS_IT} && test "$(cat db)" = "$S"`, db),
    container: files(inline, "db"),
  };
  master.run("alone", "", parts);
  master.runGroup("group", { member: "" }, parts);
  for (const id of ["alone", "member"]) await master.state(id, "TASK_FINISHED");
  const executor = { ...parts, executor_id: { value: "e" } };
  master.run("entrusted", "", { command: undefined, executor });
  const exit = await master.until("the executor exits", () =>
    master.reports
      .flatMap(({ executor_exits = [] }) => executor_exits)
      .find(({ executor_id }) => executor_id.value === "e"),
  );
  expect(exit.status).toBe(0);

  const using = (name: string, key?: string) => ({
    command: withVariable("true", reference(name, key)),
  });
  const failures = [
    [using("none"), "'none' was deleted"],
    [using("stale"), "root secret to the control plane again, or set the value again"],
    [using("binary"), "mount it as a file"],
    [using("db", "k"), "is not a JSON object"],
    [using("json", "constructor"), "has no key"],
    [{ container: files(db, "../db") }, "does not contain '..'"],
    [{ container: files(db, "./stdout") }, "would replace"],
    [
      {
        container: files(db, "db"),
        command: { value: "true", uris: [{ value: "data:;base64,eA==", output_file: "db" }] },
      },
      "overwrote the secret",
    ],
    [{ container: files(db, "/db") }, "--containerizer cgroups"],
  ] as const;
  for (const [at, [task, message]] of failures.entries()) {
    master.run(`t${at}`, "true", task);
    expect((await master.state(`t${at}`, "TASK_FAILED")).message).toContain(message);
  }
  const { body } = await master.call({ type: "GET_STATE" });
  expect(body).toContain('"secret":{"type":"VALUE"}');
  expect(body + agent.log()).not.toMatch(MARKER);

  master.holdsSecrets = true;
  await kill(master, "waits", master.run("waits", "", parts));
});

const cgroups = requirement("cgroups");
test.skipIf(cgroups.missing)(
  cgroups.title("an isolated task reads its own files, and sees no others"),
  async () => {
    const { master, workDirectory } = await joined("--containerizer", "cgroups");
    chmodSync(workDirectory, 0o755);
    master.secrets.set("db", Buffer.from("swordfish"));
    const container = files(db, "db");
    const run = master.run("other", "exec sleep 1000", { container });
    await master.state("other", "TASK_RUNNING");
    const value = `S=$(cat db) && ${HAS_IT} && ! chmod 600 db`;
    master.run("user", "", { command: { value, user: "nobody" }, container });
    master.run("root", `S=$(cat ${workDirectory}/secrets/*/files/*) && ${HAS_IT}`, { container });
    for (const id of ["user", "root"]) await master.state(id, "TASK_FINISHED");
    await kill(master, "other", run);
  },
);
