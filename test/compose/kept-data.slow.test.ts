/** Which image a Compose service gets, and where its data is kept. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, rmSync, symlinkSync, truncateSync } from "node:fs";
import { describe, expect, test, vi } from "vitest";
import { volumeNameOf } from "../../agent/compose/project-tree.ts";
import { NOT_UPDATED } from "../../worker/protocol/files/project-files.ts";
import { machine } from "../frameworks/api/project.ts";
import { MemoryBucket } from "../support/memory-bucket.ts";
import { requirement } from "../support/require.ts";
import { open, web } from "./in-memory.ts";

const compose = requirement("compose");

/** Like "/var/lib/db: data/db RW files", with the volume's name without its hash. */
const mountsOf = ({ container }) =>
  container.volumes.map(({ containerPath, mode, shared, hostPath }) => {
    const volume = shared && `${shared.name.replace(/-\w{6}$/, "")}:${shared.subPath ?? ""}`;
    const copy = hostPath?.includes(".rimrock-project") ? "archive" : "copy";
    return `${containerPath} ${volume ?? copy} ${mode}${shared?.archive ? " files" : ""}`;
  });

describe.skipIf(compose.missing)(compose.title("a Compose project's relative paths"), () => {
  test("are not deployed if a program writes to them while the command runs", async () => {
    const { apply, write, cluster, running } = await open(web("volumes: [./db:/db]"), {
      "db/rows": "1",
    });
    const { edge } = cluster.site;
    const send = edge.fetch.bind(edge);
    // The files have been packed when the command asks for the plan.
    vi.spyOn(edge, "fetch").mockImplementation((request) => {
      if (request.url.includes("plan")) write("db/rows", "2");
      return send(request);
    });
    expect((await apply()).err).toContain("db/rows changed while it was read");
    expect(running()).toEqual([]);
  });

  test("are views of one tree, and a service that only reads is tied to no machine", async () => {
    const { apply, stored, folder } = await open(
      web(
        "volumes: [./data/db:/db, ./app.ini:/app.ini, ../outside:/outside]",
        `  backup: {image: a, volumes: [./data:/source:ro]}
  proxy: {image: a, volumes: [./site:/site:ro, ./tls.key:/tls.key:ro]}`,
      ),
      { "data/notes": "", "app.ini": "", "site/index.html": "", "tls.key": "" },
    );
    chmodSync(`${folder}/tls.key`, 0o600);
    const { err } = await apply();
    expect(mountsOf(await stored("web"))).toEqual([
      "/db data:data/db RW",
      "/app.ini app-ini:app.ini RW files",
      "/outside outside:outside RW",
    ]);
    expect(mountsOf(await stored("backup"))).toEqual(["/source data:data RO files"]);
    expect(mountsOf(await stored("proxy"))).toEqual(["/site copy RO", "/tls.key archive RO"]);
    expect(err).toMatch(/ \.\/app.ini in the volume app-ini-\w+ \(add :ro if no service writes/);
    expect(err.match(/\w+(?= stays on one machine)/g).sort()).toEqual(["backup", "web"]);
    const again = await apply();
    expect([again.out.match(/No changes/g).length, again.err]).toEqual([3, ""]);
  });

  test("restart nothing for another owner or umask, but for the executable bit", async () => {
    const files = { "a.sql": "", "site/b.html": "", "key.pem": "" };
    const volumes = "volumes: [./a.sql:/a.sql, ./site:/site:ro, ./key.pem:/key.pem:ro]";
    const { apply, folder } = await open(web(volumes), files);
    const chmod = (mode) => {
      for (const path of Object.keys(files)) chmodSync(`${folder}/${path}`, mode);
      chmodSync(`${folder}/site`, mode | ((mode & 0o444) >> 2));
    };
    chmodSync(`${folder}/key.pem`, 0o640);
    await apply();
    for (const mode of [0o664, 0o600, 0o644]) {
      chmod(mode);
      expect((await apply()).out).toContain("No changes");
    }
    for (const path of Object.keys(files)) {
      chmodSync(`${folder}/${path}`, 0o755);
      expect((await apply()).out).not.toContain("No changes");
    }
  });

  test.for([1, 300_000])("are named in the plan, with a seed of %d bytes", async (bytes) => {
    const files = { "data/rows": "1".repeat(bytes), "data/a.ini": "1", "data/old.ini": "1" };
    const { apply, write, folder, stored, cluster } = await open(
      web("volumes: [./data:/data]"),
      files,
    );
    cluster.site.options = { ...cluster.site.options, blobs: new MemoryBucket() };
    cluster.site.newEdge();
    const { code, out, err } = await apply();
    expect([code, err], out + err).toEqual([0, expect.stringContaining("new volume with 3 files")]);
    write("data/rows", "2");
    expect((await apply()).out).toContain("No changes");
    for (const name of ["a", "new"]) write(`data/${name}.ini`, "2");
    rmSync(`${folder}/data/old.ini`);
    expect((await apply("--plan")).err.replace(/\s+/g, " ")).toContain(
      "add 1 file: data/new.ini replace 1 file: data/a.ini " +
        "keep in the cluster, although missing here, 1 file: data/old.ini",
    );
    expect((await apply()).err).toContain("x-rimrock: {sync: [data/rows]}");
    expect(atob((await stored("web")).fetch[0].uri.split(",")[1])).not.toContain('"path":"/rows"');
  });

  test("have a plan that names the folders in which a kept volume loses nothing", async () => {
    const files = { "data/a.ini": "1", "data/small/a": "", "data/small/b": "" };
    const { apply, run, write, folder } = await open(web("volumes: [./data:/data]"), files);
    execFileSync("sh", ["-ec", "git init -q; git add data/a.ini"], { cwd: folder });
    await apply();
    await run("service delete /shop/web --keep-volumes -y");
    const plan = async () => (await apply("--plan")).err.replace(/\s+/g, " ");
    const removal = "remove what git tracked at an earlier apply, if it is gone here";
    expect(await plan()).toMatch(new RegExp(`${removal}(?!,)`));
    mkdirSync(`${folder}/data/big`);
    for (let name = 0; name < 1_000; name++) write(`data/big/${name}`, "");
    expect(await plan()).toContain(`${removal}, except in these folders of data: data/big `);
  });

  test("have a plan that announces no removals for a single file in a kept volume", async () => {
    const files = { "a.ini": "1" };
    const { apply, run, folder } = await open(web("volumes: [./a.ini:/a.ini]"), files);
    execFileSync("sh", ["-ec", "git init -q; git add a.ini"], { cwd: folder });
    await apply();
    await run("service delete /shop/web --keep-volumes -y");
    const { err } = await apply("--plan");
    expect(err).toContain("add or replace, where they differ, 1 file");
    expect(err).not.toContain("remove");
  });

  test("seed only the first start, and leave the definition at the next update", async () => {
    const file = (version) => web(`volumes: [./data:/data], environment: {V: ${version}}`);
    const { apply, run, write, cluster, stored } = await open(file(1), { "data/rows": "1" });
    const isSeeded = () => cluster.tasks()[0].info.rimrock_terms.shared_volumes[0].is_seeded;
    const hasSeed = async () =>
      atob((await stored("web")).fetch[0].uri.split(",")[1]).includes('"path":"/rows"');
    await apply();
    expect([isSeeded(), await hasSeed()]).toEqual([undefined, true]);
    write("compose.yaml", file(2));
    await apply();
    expect([isSeeded(), await hasSeed()]).toEqual([true, false]);
    await run("service rollback /shop/web");
    expect([isSeeded(), await hasSeed()]).toEqual([true, true]);
  });

  test("are merged again by an unchanged apply after a conflict, and only then", async () => {
    const { apply, cluster } = await open(web("volumes: [./conf:/conf]"), { "conf/users": "" });
    await apply();
    const [first] = cluster.tasks();
    first.report({ rimrock: { warning: `${NOT_UPDATED} in /conf` } });
    await cluster.advance(1_000);
    await apply("--plan");
    expect(first.isLive).toBe(true);
    const { code, out, err } = await apply("--json");
    expect([code, err]).toEqual([0, expect.stringContaining("restarting /shop/web")]);
    expect(JSON.parse(out)).toHaveProperty("services.plan");
    const [second] = cluster.tasks();
    expect([first.isLive, (await apply()).err, second.isLive]).toEqual([false, "", true]);
  });

  test("stop sending a file with a conflict once it is excluded", async () => {
    const [volumes, files] = ["volumes: [./conf:/conf]", { "conf/a": "", "conf/users": "" }];
    const { apply, cluster, write, stored } = await open(web(volumes), files);
    await apply();
    cluster.tasks()[0].report({ rimrock: { warning: `${NOT_UPDATED} in /conf` } });
    await cluster.advance(1_000);
    write("compose.yaml", web(volumes, "x-rimrock: {exclude: [conf/users]}"));
    await apply();
    const [index] = atob((await stored("web")).fetch[0].uri.split(",")[1]).split("\0");
    expect(JSON.parse(index).entries.map(({ path }) => path)).toEqual(["", "/a"]);
  });

  test("keep their data when a later file mounts a path above or below", async () => {
    const { apply, stored, write } = await open(web("volumes: [./my_data/db.v1:/db]"));
    await apply();
    write("compose.yaml", web("volumes: [./my_data:/all]"));
    await apply();
    expect(mountsOf(await stored("web"))).toEqual([
      "/all my-data:my_data RW",
      "/all/db.v1 my-data-db-v1:db.v1 RW",
    ]);
    write("compose.yaml", web("volumes: [./my_data/logs:/logs]"));
    await apply();
    expect(mountsOf(await stored("web"))).toEqual(["/logs my-data:my_data/logs RW"]);
  });

  test("follow a link within the project to the same volume", async () => {
    const { printed, folder } = await open(web("volumes: [./data:/a, ./current:/b]"), {
      "data/v1/file": "",
    });
    symlinkSync("data/v1", `${folder}/current`);
    expect(mountsOf((await printed()).web)).toEqual([
      "/a data:data RW files",
      "/b data:data/v1 RW files",
    ]);
  });

  test("stay in the volumes of format 12, which get no local files", async () => {
    const { apply, stored, deploy, cluster } = await open(
      web("volumes: [./data:/data, ./data/app.ini:/app.ini:ro, ./data/logs:/logs, /cache]"),
      { "data/app.ini": "", "data/local.db": "" },
    );
    const volumes = [
      { shared: volumeNameOf("data"), path: "/data" },
      { shared: volumeNameOf("web/cache"), path: "/cache" },
    ];
    await deploy({ id: "/shop", apps: [{ id: "web", image: "web", volumes, instances: 1 }] });
    await cluster.advance(30_000);
    await cluster.fetch(`${cluster.url}/services/stop?id=/shop/web`, { method: "POST" });
    await cluster.advance(30_000);
    const { code, err } = await apply();
    expect([code, err]).toEqual([0, expect.stringContaining("files of data are not sent")]);
    expect(mountsOf(await stored("web"))).toEqual([
      "/cache web-cache: RW",
      "/data data: RW",
      "/app.ini data-app-ini:app.ini RO files",
      "/logs data:logs RW",
    ]);
  });

  test("that are too large are rejected, unless they are excluded", async () => {
    const { apply, stored, folder, write } = await open(web("volumes: [./library:/library]"), {
      "library/film": "",
    });
    truncateSync(`${folder}/library/film`, 2 * 1024 ** 3);
    expect((await apply()).err).toMatch(/library cannot be sent: it exceeds .* x-rimrock.exclude/);
    write("compose.yaml", web("volumes: [./library:/library]", "x-rimrock: {exclude: [library]}"));
    await apply();
    expect(mountsOf(await stored("web"))).toEqual(["/library library:library RW"]);
  });

  test("send nothing from a checkout in which the folder is missing or empty", async () => {
    const { printed, folder } = await open(web("volumes: [./data:/data]"), { "data/a": "" });
    rmSync(`${folder}/data`, { recursive: true });
    expect(mountsOf((await printed()).web)).toEqual(["/data data:data RW"]);
    mkdirSync(`${folder}/data`);
    expect(mountsOf((await printed()).web)).toEqual(["/data data:data RW"]);
  });

  test.for([[["seeding"]], [[]]])("get warnings if their agent lacks %j", async ([lacks]) => {
    const agents = [machine("a", 8, { lacks })];
    const project = await open(web("volumes: [./data:/data]"), { "data/app.ini": "1" }, agents);
    const { apply, run, write, stored, services, cluster } = project;
    const warningOf = ({ out }) => /Agent a .*/.exec(out)?.[0];
    const expected = (text) => (lacks.length > 0 ? expect.stringMatching(text) : undefined);
    expect(warningOf(await apply())).toBeUndefined();
    const app = await stored("web");
    const older = { entries: [{ path: "", content: "folder", mode: 0o755 }], omitted: [] };
    const uri = app.fetch[0].uri.replace(/,.*/, `,${btoa(`${JSON.stringify(older)}\0`)}`);
    await services.deploy({ ...app, fetch: [{ ...app.fetch[0], uri }] });
    await cluster.advance(30_000);
    write("data/app.ini", "2");
    for (const flags of ["--plan", ""])
      expect(warningOf(await apply(flags))).toEqual(expected(/seed \/data again.*agent upgrade a/));
    expect(warningOf(await run("service rollback /shop/web --plan"))).toEqual(
      expected(/replace or remove data in \/data.*agent upgrade a/),
    );
  });

  test("are rejected on agents that would ignore a part of the mount", async () => {
    const old = machine("a", 8, { lacks: ["projects"] });
    const { apply } = await open(web("volumes: [./data:/data]"), {}, [old]);
    const { code, out } = await apply();
    expect([code, out]).toEqual([1, expect.stringContaining("rimrock agent upgrade")]);
  });
});

describe.skipIf(compose.missing)(compose.title("a Compose service's image"), () => {
  const imageOf = ({ container }) => container.docker.image.replace(/.*@/, "");

  test("stays at its digest until it is pulled, and a rollback returns to it", async () => {
    const { apply, run, push, stored, registry, write } = await open(web(""));
    const first = push("web", { Env: ["V=1"] });
    await apply();
    const second = push("web", { Env: ["V=2"] });
    const asked = registry.asked.length;
    expect((await apply()).out).toContain("No changes");
    expect([imageOf(await stored("web")), registry.asked.length]).toEqual([first, asked]);
    await apply("--pull");
    expect(imageOf(await stored("web"))).toBe(second);
    await run("service rollback /shop/web");
    expect(imageOf(await stored("web"))).toBe(first);
    write("compose.yaml", web("pull_policy: always"));
    await apply();
    expect(imageOf(await stored("web"))).toBe(second);
  });

  test("does not refresh an anonymous volume, which a note says when the image changes", async () => {
    const volumes = "volumes: [/app/node_modules, /data]";
    const { apply, push, write } = await open(web(volumes));
    const applyImage = async (version) => {
      push("web", { Env: [`V=${version}`], Volumes: { "/data": {} } });
      return /has a new image.*/s.exec((await apply("--pull")).err)?.[0];
    };
    expect([await applyImage(1), await applyImage(1)]).toEqual([undefined, undefined]);
    const advice = /x-rimrock: .*}/.exec(await applyImage(2))?.[0];
    expect(advice).toBe("x-rimrock: {ephemeral: [/app/node_modules]}");
    write("compose.yaml", web(`${volumes}, ${advice}`));
    expect(await applyImage(3)).toBeUndefined();
  });

  test("brings its HEALTHCHECK", async () => {
    const { printed, push } = await open(web("healthcheck: {timeout: 4s}"));
    push("web", { Healthcheck: { Test: ["CMD-SHELL", "probe"], Interval: 1_500_000_000 } });
    expect((await printed()).web.healthChecks).toMatchObject([
      { command: { value: "probe" }, intervalSeconds: 1.5, timeoutSeconds: 4 },
    ]);
  });

  test.for([
    ["", ["/data web-volumes:data RW"]],
    ["volumes: [own:/data]", ["/data own: RW"]],
    ["volumes: [own:/data/inner]", ["/data/inner own: RW", "/data web-volumes:data RW"]],
    ["volumes: [/data]", ["/data web-volumes:data RW"]],
    ["tmpfs: [/data]", []],
    ["x-rimrock: {ephemeral: [/data]}", []],
  ])("has its VOLUMEs kept with {%s}", async ([keys, expected]) => {
    const { printed, push } = await open(web(keys, "volumes: {own: }"));
    push("web", { Volumes: { "/data/": {}, "/data/db": {} } });
    const { web: app } = await printed();
    const inTmpfs = keys.startsWith("tmpfs") ? ["/data/db web-volumes:data/db RW"] : [];
    expect(mountsOf(app)).toEqual([...expected, ...inTmpfs]);
  });

  test("warns that replicas do not keep their VOLUMEs", async () => {
    const { apply, push, stored } = await open(web("scale: 2"));
    push("web", { Volumes: { "/data": {} } });
    expect((await apply()).err).toContain("each replica has its own /data, which is lost");
    expect(mountsOf(await stored("web"))).toEqual([]);
  });

  test("keeps any VOLUME if its registry cannot be read, and later finds the same data", async () => {
    const { apply, push, stored, registry } = await open(web(""));
    push("web", { Volumes: { "/data": {} } });
    registry.intercept = (_, response) => Boolean(response.writeHead(403).end());
    expect((await apply()).err).toMatch(/HEALTHCHECK and VOLUMEs of .* are unknown, because/);
    expect(mountsOf(await stored("web"))).toEqual(["/.image-volumes web-volumes: RW"]);
    registry.intercept = undefined;
    expect((await apply()).out).not.toContain("will not find its data");
    const known = await stored("web");
    expect(mountsOf(known)).toEqual(["/data web-volumes:data RW"]);
    registry.intercept = (_, response) => Boolean(response.writeHead(403).end());
    expect((await apply("--pull")).err).toContain("stays as it is, because its registry");
    expect(await stored("web")).toEqual(known);
  });
});
