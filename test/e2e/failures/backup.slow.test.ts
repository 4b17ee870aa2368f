/** An import, and an older copy of the master's files, under a real agent and real frameworks. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { startBatch } from "../batch.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  succeed,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

const withinMs = 90_000;

test("tasks run once through an import and a return to older files; a revoked token stays so", async () => {
  const folder = newFolder();
  const settings = { agents: 0, dataDir: newFolder() };
  const cluster = await startCluster(settings);
  const { url } = cluster;
  const run = (...args: string[]) => rimrock([...args, "--master", url], { cwd: folder });
  const launch = async (name: string) => {
    const command = `cd ${folder}; echo ${name} >> started; until [ -e end ]; do sleep 0.2; done`;
    const batch = startBatch(url, new Map([[name, command]]));
    await batch.untilAllRun();
    return batch;
  };
  startAgent(url, newFolder());
  const early = await launch("early");
  const made = await fetch(`${url}/tokens`, {
    method: "POST",
    body: '{"kind":"viewer","principal":"v"}',
  });
  const { id, token } = JSON.parse(await made.text());
  await succeed(run("cluster", "export", "backup"));
  const files = join(settings.dataDir, "control-plane/do/rimrock-MasterObject");
  const workerd = await until(() => cluster.pidOf("control-plane"), { what: () => "workerd runs" });
  process.kill(workerd, "SIGSTOP");
  cpSync(files, join(folder, "older"), { recursive: true });
  process.kill(workerd, "SIGCONT");

  const late = await launch("late");
  expect((await fetch(`${url}/tokens/${id}`, { method: "DELETE" })).status).toBe(200);
  const restore = run("cluster", "restore", "--to", "1s");
  expect([await restore.ended, textOf(restore)]).toEqual([
    1,
    expect.stringContaining("available only on Cloudflare"),
  ]);
  await succeed(run("cluster", "import", "backup"));
  const isBack = async () => {
    const { frameworks } = JSON.parse(await (await fetch(`${url}/state-summary`)).text());
    return (
      frameworks.filter((row: Record<string, unknown>) => row.connected && row.TASK_RUNNING)
        .length === 2
    );
  };
  await until(isBack, { what: () => "both frameworks are back with their tasks", withinMs });

  cluster.child.kill("SIGTERM");
  await cluster.ended;
  rmSync(files, { recursive: true });
  cpSync(join(folder, "older"), files, { recursive: true });
  await startCluster({ ...settings, port: Number(new URL(url).port) });
  const headers = { Authorization: `Bearer ${token}` };
  expect(await (await fetch(`${url}/whoami`, { headers })).text()).toContain("revoked");
  await until(isBack, { what: () => "both frameworks are back once more", withinMs });
  const updates = [...early.updates.values(), ...late.updates.values()].flat();
  expect(updates.map(({ state }) => state)).not.toContain("TASK_LOST");
  writeFileSync(join(folder, "end"), "");
  for (const [name, batch] of Object.entries({ early, late })) {
    expect((await batch.untilEnded(name, withinMs)).state).toBe("TASK_FINISHED");
    await batch.end();
  }
  expect(readFileSync(join(folder, "started"), "utf8")).toBe("early\nlate\n");
});
