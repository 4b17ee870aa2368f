/**
 * Runs the recipes of the backup guide. Only the image and the repository's address are replaced:
 * Debian's programs and a small entrypoint stand in for the images, and MinIO for R2.
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../e2e/harness.ts";
import { postgresPrograms, requirement } from "../support/require.ts";
import { TestBed } from "./bed.ts";

const needs = (["test-bed", "minio", "restic", "databases", "compose"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "the backup guide's recipes");
const RECIPES = join(ROOT, "docs/examples/database-backups");
const SECRET = "only-for-tests";

const PROGRAMS = {
  gosu: 'user=$1; shift; exec setpriv --reuid "$user" --regid "$user" --init-groups "$@"',
  "my-app": "exec sleep 86400",
  "docker-entrypoint.sh": `if [ "$1" = postgres ]; then
  if [ ! -e "$PGDATA" ]; then
    install -d -o postgres "$PGDATA"; gosu postgres initdb --no-sync -U "\${POSTGRES_USER:-postgres}"
    [ -z "$POSTGRES_DB" ] || echo "CREATE DATABASE $POSTGRES_DB" | gosu postgres postgres --single postgres
  fi
  exec gosu postgres "$@"
fi
[ ! -e "\${2#*=}" ] || exec gosu mysql "$@"
mariadb-install-db --user=mysql --skip-test-db "$2"
echo "ALTER USER root@localhost IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';" >/run/mysqld/first.sql
exec gosu mysql "$@" --init-file=/run/mysqld/first.sql`,
};

/** Scripts that run once for each of two owners, `$who`, with a database of the same name. */
const postgres = {
  fill: `psql -U \${POSTGRES_USER:-postgres} postgres -c "CREATE USER $who" -c "CREATE DATABASE $who OWNER $who"
    psql -U $who -c "CREATE TABLE notes AS SELECT n, md5(random()::text) FROM generate_series(1, 2000) n"`,
  read: `psql -U $who -At -c 'SELECT * FROM notes ORDER BY n' -c '\\dt'`,
};
const DATABASES = {
  postgres,
  mariadb: {
    fill: `mariadb -p${SECRET} -e "CREATE DATABASE $who; GRANT ALL ON $who.* TO $who@localhost IDENTIFIED BY 'pw'"
      mariadb -u $who -ppw $who -e "CREATE TABLE notes SELECT seq, unhex(md5(rand())) b FROM seq_1_to_2000;
        CREATE FUNCTION shown(b blob) RETURNS text RETURN hex(b); CREATE VIEW v AS SELECT seq, shown(b) FROM notes"`,
    read: "mariadb -u $who -ppw $who -e 'SELECT * FROM v ORDER BY seq; SHOW GRANTS'",
  },
  sqlite: {
    fill: `cd /data/current; sqlite3 $who.db 'PRAGMA journal_mode=WAL' '.dbconfig no_ckpt_on_close on' \\
      'CREATE TABLE notes AS SELECT value, random() FROM generate_series(1, 2000)'; chown 100\${#who} $who.db*`,
    read: "cd /data/current; sqlite3 -readonly $who.db 'SELECT * FROM notes'; stat -c %u $who.db",
  },
  wiki: postgres,
};

describe.skipIf(needs.some(({ missing }) => missing)).each(["native", "Compose"])(
  `%s: ${title}`,
  (form) => {
    const bed = new TestBed({
      resources: "cpus:8;mem:4096;disk:20000",
      async prepare(node) {
        for (const [name, text] of Object.entries(PROGRAMS))
          node.write(`/usr/local/bin/${name}`, `#!/bin/sh -e\n${text}\n`);
        await node.sh(`cd /usr/local/bin; chmod 755 ${Object.keys(PROGRAMS).join(" ")}
        ln -sf ${postgresPrograms()}/* .; mkdir -p /data /dump /var/lib/postgresql/data
        install -d -o postgres /run/postgresql; install -d -o mysql /run/mysqld`);
      },
    });
    const cli = (line) => bed.sh(`rimrock ${line} 2>&1`);
    const inside = (name, script) => {
      bed.control.write(`/srv/${name}.sh`, `for who in ann robert; do ${script}; done`);
      return bed.sh(`rimrock exec ${name} -- sh -ec "$(cat /srv/${name}.sh)"`);
    };
    /** What `apply` makes of a Compose recipe, without its image. */
    const converted = async (name, recipe) => {
      const local = recipe.replace(/image: .*/, "image: none\n    pull_policy: never");
      const project = `name: ${name}-project\n${local.replace("x-rimrock:", "$&\n      ephemeral: [/]")}`;
      bed.control.write(`/srv/${name}.compose.yaml`, project);
      const printed = await bed.sh(
        `rimrock apply -f /srv/${name}.compose.yaml --print --json 2>/dev/null`,
      );
      const { id, apps } = JSON.parse(printed);
      const [{ container, dockerDefaults: _, args, ...app }] = apps;
      const { docker, volumes } = container;
      const entrypoint = docker.parameters.find(({ key }) => key === "entrypoint").value;
      const rest = { args: [entrypoint, ...args], container: { type: "MESOS", volumes } };
      return JSON.stringify({ id, apps: [{ ...app, ...rest }] });
    };
    const apply = async (name, recipe) => {
      const located = recipe.replace(
        /https:\/\/ACCOUNT[^/]*/,
        `http://${bed.control.address}:9000`,
      );
      const text =
        form === "native" ? located.replace(/^image: .*\n/m, "") : await converted(name, located);
      bed.control.write(`/srv/${name}.yaml`, text);
      return cli(
        `apply -f /srv/${name}.yaml --wait --timeout 120s || { rimrock logs ${name}; false; }`,
      );
    };
    const recipeOf = (name) =>
      readFileSync(join(RECIPES, `${name}${form === "native" ? "" : ".compose"}.yaml`), "utf8");
    const idOf = (name) => (form === "native" ? name : `/${name}-project/${name}`);
    const rows = {};

    beforeAll(async () => {
      await bed.open();
      for (const program of ["minio", "docker-compose"])
        copyFileSync(
          String(execFileSync("which", [program])).trim(),
          bed.control.pathOf(`/usr/local/bin/${program}`),
        );
      bed.control.start(["/usr/local/bin/minio", "server", "/srv/minio"], {
        ...{ MINIO_ROOT_USER: SECRET, MINIO_ROOT_PASSWORD: SECRET },
        ...{ MINIO_UPDATE: "off", MINIO_BROWSER: "off", HOME: "/srv" },
      });
      for (const name of ["db-password", "backup-password", "r2-id", "r2-key"])
        await bed.operator.secrets.set(name, { value: Buffer.from(SECRET) });
      await cli("agent deactivate node2 node3");
      for (const name of ["postgres", "mariadb", "sqlite"]) await apply(name, recipeOf(name));
      // Without images, two servers on one port would share the machine's Unix socket.
      const variables = "env: {POSTGRES_USER: wiki, POSTGRES_DB: pages, PGPORT: '5433', ";
      await apply(
        "wiki",
        recipeOf("postgres")
          .replace("name: postgres", "name: wiki")
          .replace("  postgres:", "  wiki:")
          .replace("env: {", variables),
      );
      for (const [name, { fill, read }] of Object.entries(DATABASES)) {
        await inside(name, fill);
        rows[name] = await inside(name, read);
        await cli(`volume backup ${idOf(name)}`);
      }
      await cli("agent reactivate node2");
      bed.nodes[0].powerOff();
    }, 600_000);
    afterAll(() => bed.close());

    test.each(Object.keys(DATABASES))(
      "%s has every row after its machine is destroyed",
      async (name) => {
        await cli(`volume restore ${idOf(name)} --agent node2`);
        expect(rows[name].split("\n").length).toBeGreaterThan(4_000);
        expect(await inside(name, DATABASES[name].read)).toBe(rows[name]);
        expect(await cli(`volume backup ${idOf(name)}`)).toContain("Saved backup");
      },
      240_000,
    );

    test.each([
      ["postgres", "$PGDATA"],
      ["mariadb", "/var/lib/mysql/current"],
    ])(
      "%s does not serve a dump that fails to load, even after a restart",
      async (name, data) => {
        await cli(
          `exec ${name} -- sh -ec 'echo "broken;" >>/dump/all.sql; mv ${data} ${data}.lost'`,
        );
        const { services } = bed.operator;
        await services.restart(idOf(name));
        const failures = new Set();
        await bed.eventually("it has failed to load twice", async () => {
          const { last_failure } = await services.get(idOf(name));
          return (
            last_failure &&
            /status/.test(last_failure.message) &&
            failures.add(last_failure.task_id).size > 1
          );
        });
        expect((await services.get(idOf(name))).counts.ready).toBe(0);
        await services.delete(idOf(name), { force: true });
      },
      240_000,
    );
  },
);
