/** The same folders under `docker compose up` and under Rimrock, on three machines. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { Load } from "../frameworks/reach/balanced.ts";
import { pidOnHost, TestBed } from "../network/bed.ts";
import { routerFlags } from "../network/services.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { setUpLaptop, setVersion } from "./laptop.ts";
import { MAKE_IMAGES } from "./random-project.ts";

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

  describe("with an image's VOLUME and a writable folder", () => {
    const inWeb = (script) => bed.sh(`rimrock exec /blog/web -- sh -c '${script}'`);
    const kept = () => inWeb("cd /conf; grep -r . /image-data . | sort");
    beforeAll(async () => {
      await bed.sh(MAKE_IMAGES);
      for (const name of ["app.ini", "users"]) bed.control.write(`/srv/blog/conf/${name}`, "1\n");
      bed.control.write("/srv/blog/Dockerfile", "FROM with-volume");
      const service = "{build: ., volumes: [./conf:/conf]}";
      bed.control.write("/srv/blog/compose.yaml", `services: {web: ${service}}`);
    });

    test("a service of format 12 is warned of, and keeps what its container has written", async () => {
      // As 88ec2754 converted the file.
      const web = {
        ...{ id: "web", build: ".", cpus: 0.1, networks: [{ name: "rimrock-private" }], ports: [] },
        container: { type: "DOCKER", docker: { parameters: [] } },
        files: ["conf:mounts/0-conf"],
        volumes: [{ hostPath: "./mounts/0-conf", containerPath: "/conf", mode: "RW" }],
      };
      bed.control.write("/srv/blog/old.json", JSON.stringify({ id: "/blog", apps: [web] }));
      expect(await bed.sh("rimrock apply -f /srv/blog/old.json --timeout 1m")).toContain(
        "The image keeps data in /image-data",
      );
      await inWeb("echo photo >/image-data/upload; echo alice >/conf/users; echo 1 >/conf/new");
      await bed.sh("echo 2 >/srv/blog/conf/app.ini");
      await apply("blog");
      const expected =
        "./app.ini:2\n./new:1\n./users:alice\n/image-data/seed:from-image\n/image-data/upload:photo";
      expect(await kept()).toBe(expected);
      await apply("blog");
      expect(await kept()).toBe(expected);
    });

    test("a file that changed on both sides fails the command, and nothing is overwritten", async () => {
      const before = await kept();
      await bed.sh("cd /srv/blog/conf; echo bob >users; echo 3 >app.ini");
      await expect(apply("blog")).rejects.toThrow(/not updated in \/conf.*: \/conf\/users\./s);
      expect(await kept()).toBe(before);
      await bed.sh("rimrock cp /blog/web:/conf/users /srv/blog/conf/users");
      await apply("blog");
      expect(await kept()).toBe(before.replace("app.ini:2", "app.ini:3"));
    });

    test("a conflict that is resolved in the container needs only another apply", async () => {
      await inWeb("echo carol >/conf/users");
      await bed.sh("cd /srv/blog/conf; echo dave >users; echo 5 >app.ini");
      await expect(apply("blog")).rejects.toThrow("runs with its old files");
      await bed.sh("rimrock cp /srv/blog/conf/users /blog/web:/conf/users");
      await apply("blog");
      expect(await kept()).toMatch(/app.ini:5.*users:dave/s);
    });

    test("a rollback returns to the old files, also after a move", async () => {
      await bed.sh("echo 4 >/srv/blog/conf/app.ini");
      const before = await kept();
      await apply("blog");
      const [{ hostname }] = (await bed.operator.services.get("/blog/web")).instances;
      const other = bed.nodes.find(({ name }) => name !== hostname).name;
      await bed.sh(`volume=$(rimrock volume list --service /blog -o name | head -n 1)
        rimrock volume move $volume --agent ${other}; rimrock service rollback /blog/web --wait`);
      expect(await kept()).toBe(before);
    });
  });
});
