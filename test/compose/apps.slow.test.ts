/** The same folders under `docker compose up` and under Rimrock, on three machines. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { Load } from "../frameworks/reach/balanced.ts";
import { pidOnHost, TestBed } from "../network/bed.ts";
import { routerFlags } from "../network/services.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { setUpLaptop, setVersion } from "./laptop.ts";

const needs = (["test-bed", "cni", "compose", "django-app"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "Compose projects");

const GET = "curl -sf --retry 30 --retry-delay 1 --retry-all-errors";
const visit = (host) => `${GET} ${host}:8000; curl -sf -d tea ${host}:8000/add
  for path in '' media/1.txt media/logo.txt; do echo; ${GET} ${host}:8000/$path; done`;
const migration = (sql) => `from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("notes", "0001_initial")]
    operations = [migrations.RunSQL("${sql}")]`;

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ agentFlags: routerFlags, reboots: true });
  const { address } = bed.nodes[0];
  const apply = (project = "shop") =>
    bed.sh(`cd /srv/${project}; rimrock apply -f compose.yaml --timeout 3m 2>&1`);
  const underCompose = (project, script) =>
    bed.sh(`cd /srv/${project}; docker-compose up --build --wait >&2
      ${script}; docker-compose down --volumes >&2`);
  const page = () => bed.sh(`${GET} ${address}:8000`);
  const tasks = async () => (await bed.sh("rimrock task list -o name")).split("\n").sort();

  beforeAll(async () => {
    await bed.open();
    await setUpLaptop(bed);
  });
  afterAll(() => bed.close());

  test("a container has the arguments, user, variables, limits and files that Docker gives it", async () => {
    const probe = (host) => `${GET} '${host}:800[1-3]'`;
    const expected = await underCompose("probe", probe("localhost"));
    expect(expected).toContain("argument: $HOME");
    await apply("probe");
    expect(await bed.sh(probe(address))).toBe(expected);
  });

  test("a local cluster without authentication needs no setup", async () => {
    const flags = ["--containerizer=cgroups", "--port=5070", "--data=/run/local"];
    const cluster = bed.control.start(["rimrock", "start", ...flags], { PATH });
    await says(cluster, /Ctrl-C/);
    await bed.control.sh("rimrock apply -f /srv/probe --master 127.0.0.1:5070 --timeout 1m");
    for (const url of ["localhost:8001", "plain.probe.localhost:5080"])
      expect(await bed.sh(`${GET} ${url}`)).toContain("on plain");
    process.kill(pidOnHost(cluster));
    await cluster.ended;
  });

  test("Django with PostgreSQL, Redis, a worker and a migration gives the same results", async () => {
    const expected = await underCompose("shop", visit("localhost"));
    expect(expected).toBe("hello v1: 1\nhello v1: tea\nTEA\nfrom the image");
    await apply();
    expect(await bed.sh(visit(address))).toBe(expected);
    expect(await bed.sh("rimrock service logs /shop/worker")).toContain("wrote note 1");
  });

  test("only the project reaches its database", async () => {
    const ip = await bed.sh(
      `rimrock exec /shop/web -- python3 -c 'import socket; print(socket.gethostbyname("db"))'`,
    );
    const reach = (from) => bed.sh(`rimrock exec ${from} -- nc -w 2 ${ip} 5432 -e true || echo no`);
    expect([await reach("/shop/worker"), await reach("/probe/plain")]).toEqual(["", "no"]);
    await bed.sh("rimrock service delete /probe --volumes --wait");
  });

  test("an unchanged folder uploads and restarts nothing", async () => {
    const before = await tasks();
    expect(await apply()).not.toMatch(/upload|Update/i);
    expect(await tasks()).toEqual(before);
  });

  test("the old version keeps serving if the migration fails, and an update loses no request", async () => {
    const load = new Load(await bed.control.expose(8000, address), 2);
    const file = "/srv/shop/notes/migrations/0002_more.py";
    try {
      await setVersion(bed, 2);
      bed.control.write(file, migration("DELETE FROM misspelled"));
      await expect(apply()).rejects.toThrow(/ended with 1.*"misspelled" does not exist/s);
      expect(await page()).toBe("hello v1: tea");
      bed.control.write(file, migration("INSERT INTO notes_note (text) VALUES ('milk')"));
      await apply();
      expect(await page()).toBe("hello v2: tea,milk");
      await bed.sh("rimrock service rollback /shop/web --wait");
      expect(await page()).toBe("hello v1: tea,milk");
    } finally {
      await load.stop();
    }
    expect(load.countLost()).toBe(0);
  });

  test("a deleted project gets its data back", async () => {
    await bed.sh("rimrock service delete /shop --wait");
    await apply();
    expect(await page()).toBe("hello v2: tea,milk");
  });
});
