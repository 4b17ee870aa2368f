/** Backups to a path, with a real agent and restic. The anonymous caller is a tenant. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, readdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  succeed,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { requirement } from "../../support/require.ts";

const [cgroups, installed] = [requirement("cgroups"), requirement("restic")];
afterAll(endEverything);

test.skipIf(cgroups.missing || installed.missing)(
  installed.title(cgroups.title("a tenant's volume is backed up, pruned and restored")),
  async () => {
    const { url } = await createCluster();
    const operator = new Operator({ master: url });
    const [work, folder, allowed] = [newFolder(), newFolder(), newFolder()];
    chmodSync(work, 0o755);
    const flags = ["--containerizer", "cgroups", "--port", String(await freePort())];
    await says(startAgent(url, work, flags), /registered as/);
    await operator.isolation.set({ mode: "strict", allow: { host_paths: [allowed] } });
    await operator.secrets.set("key", { value: Buffer.from("right\n") });
    const cli = (...words) => rimrock(words, { env: { RIMROCK_MASTER: url } });
    const output = async (...words) => textOf(await succeed(cli(...words)));
    const sh = (script) => output("exec", "notes", "--", "sh", "-ec", `cd data; ${script}`);
    const repository = join(allowed, "notes");
    mkdirSync(repository);
    const env = { PATH: process.env.PATH, RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: "right" };
    const restic = (...words) => String(execFileSync("restic", ["--no-cache", ...words], { env }));
    const backup = {
      schedule: "0 0 29 2 *",
      repository,
      secrets: { RESTIC_PASSWORD: "key" },
      keep: 1,
      command: "[ ! -e data/tool ] || id -un >>data/dump",
    };
    const notes = {
      id: "notes",
      cmd: "exec sleep 600",
      cpus: 0.1,
      mem: 64,
      volumes: [{ name: "data", size: 10 }],
      rimrock: { proofSeconds: 0, drainSeconds: 0, backup },
    };
    writeFileSync(join(folder, "notes.json"), JSON.stringify(notes));
    await output("apply", "-f", join(folder, "notes.json"), "--wait");
    // A volume that has never had data is not a problem.
    for (const _ of [1, 2]) await output("volume", "backup", "notes");
    const [pruned] = readdirSync(join(repository, "snapshots"));
    await sh("touch tool; chmod 4755 tool; ln -s /etc/hostname link; chmod 700 .");
    await output("volume", "backup", "notes");

    // A killed restic leaves a lock, which would prevent pruning.
    const killed = spawn("restic", ["--no-cache", "backup", "--stdin"], { env });
    const locks = () => readdirSync(join(repository, "locks")).filter((it) => it.length === 64);
    await until(() => locks().length > 0, { what: () => "restic has its lock" });
    killed.kill("SIGKILL");
    await once(killed, "close");
    // A confined restic cannot see the process, so it must leave a recent lock alone.
    await output("volume", "backup", "notes");
    expect(locks()).toHaveLength(1);
    await operator.isolation.set({ mode: "trusted" });
    await output("volume", "backup", "notes");
    await operator.isolation.set({ mode: "strict" });
    expect(JSON.parse(restic("snapshots", "--json"))).toMatchObject([{ hostname: "/notes" }]);
    expect(restic("dump", "latest", "/data/dump")).toBe("nobody\nnobody\nnobody\n");

    await sh("rm dump tool link");
    await expect.soft(output("volume", "backup", "notes")).rejects.toThrow(/volumes are empty/);
    await sh("echo later >dump");
    await output("volume", "restore", "notes");
    expect(await sh("cat dump; readlink link; stat -c '%U %a' . tool")).toContain(
      "nobody\nnobody\nnobody\n/etc/hostname\nnobody 700\nnobody 755",
    );
    const [old] = (await operator.volumes.list({ state: ["detached"] })).volumes;
    for (const [backup, why] of [
      [pruned.slice(0, 8), /backup no longer exists/],
      [readdirSync(join(repository, "snapshots"))[0], /not empty, so it was left unchanged/],
    ]) {
      const { id } = await operator.volumes.startBackupTask({
        service: "notes",
        action: "restore",
        backup,
        volume: [old.id],
      });
      await expect
        .poll(async () => (await operator.volumes.getBackupTask(id)).why, { timeout: 60_000 })
        .toMatch(why);
    }

    renameSync(repository, join(folder, "outside"));
    mkdirSync(repository);
    await expect(output("volume", "backup", "notes")).rejects.toThrow(/no repository.*--init/);
    await output("volume", "backup", "notes", "--init");
    renameSync(repository, join(folder, "second"));
    symlinkSync(join(folder, "outside"), repository);
    await expect(output("volume", "backup", "notes")).rejects.toThrow(/does not allow a symlink/);
    await output("service", "delete", "notes", "-y", "--wait");
  },
  180_000,
);
