/** The last good backup survives and is restored on a full machine, with two restic releases. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { listBackups, Operator } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  succeed,
  textOf,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { requirement, resticPrograms } from "../../support/require.ts";

const needs = requirement("two-restics");
afterAll(endEverything);

/** One service takes all CPUs and memory of the only agent. */
async function open(program, repository) {
  const { url } = await createCluster();
  const operator = new Operator({ master: url });
  const [work, folder] = [newFolder(), newFolder()];
  chmodSync(work, 0o755);
  symlinkSync(program, join(folder, "restic"));
  const flags = ["--port", String(await freePort()), "--resources", "cpus:1;mem:256;disk:1000"];
  await says(
    startAgent(url, work, flags, { PATH: `${folder}:${process.env.PATH}` }),
    /registered as/,
  );
  await operator.secrets.set("key", { value: Buffer.from("right") });
  const run = async (...words) =>
    textOf(await succeed(rimrock(words, { env: { RIMROCK_MASTER: url } })));
  const backup = {
    schedule: "0 0 29 2 *",
    repository,
    secrets: { RESTIC_PASSWORD: "key" },
    keep: 1,
  };
  return {
    cli: (line) => run(...line.split(" ")),
    sh: (id, script) => run("exec", id, "--", "sh", "-ec", `cd data; ${script}`),
    list: (id) => listBackups(operator, id),
    async deploy(id) {
      const volumes = [{ shared: "data", path: "data", size: 10 }];
      const rimrock = { proofSeconds: 0, drainSeconds: 0, backup };
      writeFileSync(
        join(folder, "db.json"),
        JSON.stringify({ id, cmd: "exec sleep 600", cpus: 1, mem: 256, volumes, rimrock }),
      );
      await run("apply", "-f", join(folder, "db.json"), "--wait");
    },
  };
}

test.skipIf(needs.missing).each([0, 1])(
  needs.title("restic number %i keeps and restores the last good backup"),
  async (at) => {
    const [program, cwd] = [resticPrograms()[at], newFolder()];
    const repository = join(cwd, "repository");
    const env = { RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: "right" };
    const restic = (line) => execFileSync(program, `--no-cache ${line}`.split(" "), { env, cwd });
    // Another cluster left a good and a collapsed backup, in the format of release 88ec2754.
    restic("init");
    mkdirSync(join(cwd, "data"));
    for (const script of ["seq 5000 >a.sql; truncate -s 64M holes", "echo >a.sql"]) {
      execFileSync("sh", ["-ec", script], { cwd: join(cwd, "data") });
      restic("backup --host=/shop/db --tag=rimrock-1 data");
    }
    const { cli, sh, list, deploy } = await open(program, repository);
    await deploy("/shop/db");
    await sh("/shop/db", "seq 6000 >a.sql; truncate -s 64M holes");
    await expect(cli("volume backup /shop/db")).rejects.toThrow(/'data' started empty/);
    expect(await cli("volume restore /shop/db")).toContain("skipping 2 newer, suspect backups");
    expect(await sh("/shop/db", "wc -l a.sql; [ $(stat -c %b holes) -lt 2048 ]")).toContain("5000");

    await cli("volume backup /shop/db");
    await sh("/shop/db", "echo fewer >a.sql");
    for (const _ of [1, 2])
      await expect(cli("volume backup /shop/db")).rejects.toThrow(/a.sql' shrank.*--accept-shrink/);
    expect(await cli("status").catch(String)).toContain("--accept-shrink");
    expect(await cli("volume backups /shop/db")).toMatch(/64 MB +manual\n.*suspect.*\n.*suspect/);
    await cli("volume backup /shop/db --accept-shrink");
    expect(await cli("status")).not.toContain("backup");
    expect((await list("/shop/db")).map(({ suspect }) => !suspect)).toEqual([
      true,
      false,
      false,
      true,
    ]);

    await cli("service delete /shop -y --wait");
    await deploy("/store/db");
    const [, advised] = /run: rimrock (.*)/.exec(await cli("volume backups /store/db"));
    await cli(advised);
    expect(await sh("/store/db", "cat a.sql")).toContain("fewer");
  },
  300_000,
);
