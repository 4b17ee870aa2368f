/** PostgreSQL is backed up to MinIO, and survives its machine. */
import { execFileSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { requirement } from "../support/require.ts";
import { TestBed } from "./bed.ts";

const needs = (["test-bed", "minio", "restic"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "backups");

/** Like the official image, it loads a dump if its data directory is empty. */
const START = `PATH=$PATH:$(echo /usr/lib/postgresql/*/bin); export PGDATA=$PWD/data/pg; set -e
if [ ! -e $PGDATA ]; then
  initdb --no-sync -A trust; echo 'host all all all trust' >>$PGDATA/pg_hba.conf
  pg_ctl start -o "-h '' -k /tmp"; [ ! -e dump/db.sql ] || psql -h /tmp -f dump/db.sql; pg_ctl stop
fi
exec postgres -h '*' -k /tmp`;
const ROWS = "SELECT count(*), md5(string_agg(text, '' ORDER BY n)) FROM notes";

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ reboots: true });
  const bucket = `s3:http://${bed.control.address}:9000/backups`;
  const KEYS = {
    RESTIC_PASSWORD: "right",
    AWS_ACCESS_KEY_ID: "tester",
    AWS_SECRET_ACCESS_KEY: "only-for-tests",
  };
  const secrets = Object.fromEntries(Object.keys(KEYS).map((name) => [name, `backup:${name}`]));
  const setKeys = (more = {}) =>
    bed.operator.secrets.set(
      "backup",
      { value: Buffer.from(JSON.stringify({ ...KEYS, ...more })) },
      // The secret holds the backups' password, which is not replaced otherwise.
      { force: true },
    );
  const cli = (line) => bed.sh(`rimrock ${line} 2>&1`);
  const fails = (line, pattern) => expect(cli(line)).rejects.toThrow(pattern);
  const sql = ({ address }, text) => bed.sh(`psql -h ${address} -U postgres -Atc "${text}"`);
  const volumes = async () => (await bed.operator.volumes.list()).volumes;
  const apply = (more = {}) => {
    const backup = {
      schedule: "0 0 29 2 *",
      repository: bucket,
      secrets,
      volumes: ["dump"],
      command: "pg_dump -h /tmp -f dump/db.sql",
      ...more,
    };
    const db = {
      ...{ id: "db", cmd: START, user: "postgres", cpus: 1, mem: 512, ports: [] },
      volumes: ["data", "dump"].map((name) => ({ shared: name, path: name })),
      healthChecks: [
        { protocol: "COMMAND", command: { value: "pg_isready -h 127.0.0.1" }, intervalSeconds: 2 },
      ],
      upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 },
      rimrock: { backup },
    };
    bed.control.write("/srv/shop.json", JSON.stringify({ id: "/shop", apps: [db] }));
    return cli("apply -f /srv/shop.json --wait");
  };
  let [home, spare] = bed.nodes;
  let rows = "";

  beforeAll(async () => {
    await bed.open();
    copyFileSync(
      String(execFileSync("which", ["minio"])).trim(),
      bed.control.pathOf("/usr/local/bin/minio"),
    );
    bed.control.start(["/usr/local/bin/minio", "server", "/srv/minio"], {
      ...{
        MINIO_ROOT_USER: KEYS.AWS_ACCESS_KEY_ID,
        MINIO_ROOT_PASSWORD: KEYS.AWS_SECRET_ACCESS_KEY,
      },
      ...{ MINIO_UPDATE: "off", MINIO_BROWSER: "off", HOME: "/srv" },
    });
    await setKeys();
    await apply();
    await bed.sh("curl -sf --retry 30 --retry-all-errors localhost:9000/minio/health/cluster");
    const [{ hostname }] = await volumes();
    home = bed.nodes.find(({ name }) => name === hostname);
    spare = bed.nodes.find((it) => it !== home);
    await sql(
      home,
      "CREATE TABLE notes AS SELECT n, md5(n::text) text FROM generate_series(1, 200000) n",
    );
    rows = await sql(home, ROWS);
  });
  afterAll(() => bed.close());

  test("the first backup initializes a repository that plain restic reads", async () => {
    await fails("volume restore /shop/db", /there is no repository/);
    const [, id] = /Saved backup (\w+)/.exec(await cli("volume backup /shop/db"));
    expect(await cli("volume backups /shop/db")).toMatch(new RegExp(`${id} .* dump`));
    const read = `restic --no-cache -r ${bucket} dump latest /dump/db.sql | grep -c '^[0-9]'`;
    expect(await bed.control.sh(read, { ...KEYS, PATH: "/usr/bin" })).toBe("200000");
  });

  test("a wrong password or key is reported", async () => {
    await setKeys({ AWS_SECRET_ACCESS_KEY: "wrong" });
    await fails("volume backup /shop/db", /rejected the access key/);
    await setKeys({ RESTIC_PASSWORD: "wrong" });
    for (const verb of ["backup", "restore"])
      await fails(`volume ${verb} /shop/db`, /RESTIC_PASSWORD is wrong/);
    expect(await bed.sh("rimrock status || true")).toContain("has a backup problem");
    await setKeys();
  });

  test("an unreachable repository, a failed command and a missing restic are reported", async () => {
    await apply({ repository: bucket.replace("9000", "9001") });
    await fails("volume backup /shop/db", /repository is unreachable/);
    await apply({ command: "exit 4" });
    await fails("volume backup /shop/db", /command exited with status 4/);
    await spare.sh(
      "mkdir /run/hide; mknod /run/hide/restic c 0 0; mount -t overlay -o lowerdir=/run/hide:/usr/bin none /usr/bin",
    );
    await fails(`volume restore /shop/db --agent ${spare.name}`, /restic is not installed/);
    await spare.sh("umount -l /usr/bin");
  });

  test("a full disk fails a backup or a restore, and changes nothing", async () => {
    await home.sh("mkdir /run/small; mount -t tmpfs -o size=1m none /run/small");
    await apply({ repository: "/run/small/db" });
    await fails("volume backup /shop/db", /disk is full/);
    await apply();
    const folder = `${/starting in (\S+),/.exec(bed.agentOf(spare).err)[1]}/volumes`;
    await spare.sh(`mkdir -p ${folder}; mount -t tmpfs -o size=1m none ${folder}`);
    await fails(`volume restore /shop/db --agent ${spare.name}`, /disk is full/);
    await spare.sh(`umount -l ${folder}`);
    expect(await volumes()).toMatchObject([{ state: "in-use" }, { state: "in-use" }]);
    expect(await sql(home, ROWS)).toBe(rows);
  });

  test("a backup that its agent's crash interrupts fails, and the next one works", async () => {
    await apply({ command: "exec sleep 777" });
    const failed = fails("volume backup /shop/db", /ended early/);
    await home.sh("until pgrep -fx 'sleep 777'; do sleep 0.2; done");
    await bed.killAgent(home);
    bed.startAgent(home);
    await failed;
    await apply();
    await cli("volume backup /shop/db");
    expect(await bed.sh("rimrock status || true")).not.toMatch(/backup/);
  });

  test("one command restores every row elsewhere, and the old machine returns without a writer", async () => {
    home.powerOff();
    expect(await cli(`volume restore /shop/db --agent ${spare.name}`)).toContain("Restored");
    expect(await sql(spare, ROWS)).toBe(rows);
    await bed.powerOn(home);
    await bed.untilConnected(home);
    await cli("volume backup /shop/db");
    await expect(sql(home, ROWS)).rejects.toThrow(/refused/);
    const old = (await volumes()).filter(({ hostname }) => hostname === home.name);
    expect(old).toMatchObject([{ state: "detached" }, { state: "detached" }]);
  }, 300_000);
});
