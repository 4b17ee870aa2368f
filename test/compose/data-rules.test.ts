/** The guards that keep a Compose project from losing data. */
import { rmSync, symlinkSync, truncateSync } from "node:fs";
import { describe, expect, test, vi } from "vitest";
import { volumeNameOf } from "../../agent/compose/project-tree.ts";
import { NOT_UPDATED } from "../../worker/protocol/files/project-files.ts";
import { app, WITH_VOLUME } from "../frameworks/api/shell.ts";
import { open } from "./recorded.ts";

const web = (keys, rest = "") => `services:\n  web: {image: web, ${keys}}\n${rest}`;
const ON_FOLDER = web("volumes: [./data:/data]");
const onVolume = (key, keys = "") =>
  web(`volumes: [${key}:/data]`, `volumes: {${key}: {${keys}}}\n`);
const [YES, NO] = [{ answer: "y\n" }, { answer: "n\n" }];

/** Like "/db data:data/db", with the volume's name without its hash. */
const mountsOf = ({ container }) =>
  container.volumes.map(({ containerPath, shared }) =>
    shared
      ? `${containerPath} ${shared.name.replace(/-\w{6}$/, "")}:${shared.subPath ?? ""}`
      : `${containerPath} copy`,
  );
const sentPaths = ({ fetch }) =>
  fetch.flatMap(({ uri }) =>
    JSON.parse(atob(uri.split(",")[1]).split("\0")[0]).entries.map(({ path }) => path),
  );

describe("a local folder", () => {
  test("is not deployed if a program writes to it while the command runs", async () => {
    const { apply, write, cluster, running } = await open(ON_FOLDER, { "data/rows": "1" });
    const { edge } = cluster.site;
    const send = edge.fetch.bind(edge);
    // The files have been packed when the command asks for the plan.
    const spy = vi.spyOn(edge, "fetch").mockImplementation((request) => {
      if (request.url.includes("plan")) write("data/rows", "22");
      return send(request);
    });
    expect((await apply()).err).toContain("data/rows changed while it was read");
    expect(running()).toEqual([]);
    spy.mockRestore();
    expect((await apply()).code).toBe(0);
    expect(running()).toHaveLength(1);
  });

  test("that is too large is rejected, instead of starting empty", async () => {
    const { apply, folder, running } = await open(ON_FOLDER, { "data/film": "" });
    truncateSync(`${folder}/data/film`, 2 * 1024 ** 3);
    expect((await apply()).err).toContain("data cannot be sent: it exceeds");
    expect(running()).toEqual([]);
  });

  test("that is missing here changes nothing in the cluster", async () => {
    const { apply, folder } = await open(ON_FOLDER, { "data/app.ini": "1" });
    await apply();
    rmSync(`${folder}/data`, { recursive: true });
    const { out, err } = await apply();
    expect([out, err]).toEqual([
      expect.stringContaining("No changes"),
      expect.stringContaining("is missing or empty here"),
    ]);
  });

  test("seeds no volume that a service already uses", async () => {
    const { apply, write, stored } = await open(ON_FOLDER);
    await apply();
    write("data/rows", "1");
    write("data/app.ini", "1");
    await apply();
    expect(sentPaths(await stored("web"))).toEqual(["", "/app.ini"]);
  });

  test("with only a tracked placeholder restarts nothing after a local run", async () => {
    const { apply, write, git } = await open(ON_FOLDER, { "data/.gitkeep": "" });
    git("init");
    git("add", ".");
    await apply();
    write("data/rows", "1");
    expect((await apply()).out).toContain("No changes");
  });

  test("seeds no volume that a deleted project has left", async () => {
    const { apply, run, stored } = await open(ON_FOLDER, { "data/rows": "1", "data/a.ini": "" });
    await apply();
    await run("service delete /shop -y");
    await apply();
    expect(sentPaths(await stored("web"))).toEqual(["", "/a.ini"]);
  });

  test("has its seed taken out of the definition at the next restart", async () => {
    const { apply, write, stored } = await open(ON_FOLDER, { "data/rows": "1" });
    await apply();
    expect(sentPaths(await stored("web"))).toContain("/rows");
    write("compose.yaml", web("volumes: [./data:/data], command: other"));
    await apply();
    expect(sentPaths(await stored("web"))).not.toContain("/rows");
  });

  test("keeps its volume when a later file mounts a path above or below", async () => {
    const { apply, stored, write } = await open(web("volumes: [./my_data/db.v1:/db]"));
    await apply();
    write("compose.yaml", web("volumes: [./my_data:/all]"));
    await apply();
    expect(mountsOf(await stored("web"))).toEqual([
      "/all my-data:my_data",
      "/all/db.v1 my-data-db-v1:db.v1",
    ]);
  });

  test("takes its subfolder's older volume along to a renamed project", async () => {
    const { apply, write } = await open(web("volumes: [./data/db:/data/db]"));
    await apply();
    write("compose.yaml", ON_FOLDER);
    await apply();
    write("compose.yaml", `name: store\n${ON_FOLDER}`);
    expect((await apply("--plan")).err.match(/(?<=volume rename \w+\/).*/g)).toEqual([
      expect.stringMatching(/^data-\w+ data-\w+ --group \/store$/),
      expect.stringMatching(/^data-db-\w+ data-\w+ .*--from-folder db --to-folder data\/db/),
    ]);
  });

  test("has one volume, whichever link in the project names it", async () => {
    const { apply, stored, folder } = await open(web("volumes: [./data:/a, ./current:/b]"), {
      "data/v1/file": "",
    });
    symlinkSync("data/v1", `${folder}/current`);
    await apply();
    expect(mountsOf(await stored("web"))).toEqual(["/a data:data", "/b data:data/v1"]);
  });

  test("stays in its volume of format 12, which gets no local files", async () => {
    const { apply, run, stored, deploy } = await open(ON_FOLDER, { "data/app.ini": "" });
    const volumes = [{ shared: volumeNameOf("data"), path: "/data" }];
    await deploy({ id: "/shop", apps: [{ id: "web", image: "web", volumes, instances: 1 }] });
    await run("service stop /shop/web --force");
    expect((await apply()).err).toContain("files of data are not sent");
    expect((await stored("web")).container.volumes).toMatchObject([
      { shared: { name: volumeNameOf("data") } },
    ]);
  });

  test("is merged again after a conflict, although nothing has changed", async () => {
    const { apply, cluster } = await open(ON_FOLDER, { "data/app.ini": "" });
    await apply();
    const [first] = cluster.tasks();
    first.report({ rimrock: { warning: `${NOT_UPDATED} in /data` } });
    await cluster.advance(1_000);
    expect((await apply()).err).toContain("restarting /shop/web");
    expect(first.isLive).toBe(false);
  });
});

describe("a named volume", () => {
  test("keeps its data when only its key changes", async () => {
    const { apply, write, stored } = await open(onVolume("old", "name: rows"));
    await apply();
    write("compose.yaml", onVolume("new", "name: rows"));
    await apply();
    expect(mountsOf(await stored("web"))).toEqual(["/data old:"]);
  });

  test("that is external is not created empty", async () => {
    const { apply, running } = await open(onVolume("rows", "external: true"));
    expect((await apply()).err).toContain("no volume is named rows");
    expect(running()).toEqual([]);
  });

  test("is not taken from a running project by a preview of the same file", async () => {
    const { apply, write, volumes } = await open(onVolume("old", "name: rows"));
    await apply();
    write("compose.yaml", `name: preview\n${onVolume("old", "name: rows")}`);
    expect((await apply()).err).toContain("rows is mounted by /shop/web");
    expect(await volumes()).toMatchObject([{ service: "/shop" }]);
  });

  test("follows its name to a new project once the old one is deleted", async () => {
    const { apply, run, write } = await open(onVolume("old", "name: rows"));
    await apply();
    await run("service delete /shop -y");
    write("compose.yaml", `name: preview\n${onVolume("old", "name: rows")}`);
    expect((await apply("--plan")).err).toMatch(/takes over the volume \w+\/old of a deleted/);
  });

  test("that a service mounts again is not offered to another as its earlier data", async () => {
    const db = "  db: {image: db, volumes: [rows:/rows]}\nvolumes: {rows: }\n";
    const { apply, run, write } = await open(`services:\n${db}`);
    await apply();
    await run("service delete /shop -y");
    write("compose.yaml", ON_FOLDER + db);
    const { out } = await apply("--plan");
    expect(out).toContain("'rows' already exists");
    expect(out).not.toContain("volume rename");
  });
});

describe("a database's image", () => {
  const numberOf = ({ container }) => Number(container.docker.image.slice(-3));

  test("stays at its digest until it is pulled", async () => {
    const { apply, publish, stored } = await open(onVolume("old"));
    await apply();
    publish();
    await apply();
    expect(numberOf(await stored("web"))).toBe(1);
    await apply("--pull");
    expect(numberOf(await stored("web"))).toBe(2);
  });

  test("is the one that last used its volume, also after a deletion", async () => {
    const { apply, run, publish, stored } = await open(onVolume("old"));
    await apply();
    await run("service delete /shop -y");
    publish();
    await apply();
    expect(numberOf(await stored("web"))).toBe(1);
  });
});

test("an update is refused if it would erase files that it cannot save", async () => {
  const { apply, deploy, cluster } = await open(ON_FOLDER, { "data/rows": "1" });
  // A release up to format 12 gave each container a copy of the folder.
  const volumes = [{ hostPath: "./mounts/0-data", containerPath: "/data", mode: "RW" }];
  const container = { type: "MESOS", docker: { image: "web" }, volumes };
  await deploy({ id: "/shop", apps: [{ id: "web", container, instances: 1 }] });
  await cluster.advance(30_000);
  const [old] = cluster.tasks();
  expect((await apply()).err).toContain("would erase what /shop/web has in /data");
  expect(old.isLive).toBe(true);
});

test("a service with data never runs beside its successor", async () => {
  const { apply, stored } = await open(ON_FOLDER);
  await apply();
  expect((await stored("web")).upgradeStrategy).toMatchObject({ maximumOverCapacity: 0 });
});

test("an anonymous volume is kept, and replicas are warned that theirs are not", async () => {
  const { apply, write, stored } = await open(web("volumes: [/data]"));
  await apply();
  expect(mountsOf(await stored("web"))).toEqual(["/data web-volumes:data"]);
  write("compose.yaml", web("volumes: [/data], scale: 2"));
  expect((await apply("--plan")).err).toContain("each replica has its own /data, which is lost");
});

describe("at a terminal, apply asks before it", () => {
  test.for([
    ["leaves a volume behind", onVolume("new"), "leave the earlier data behind?"],
    ["starts a renamed project empty", `name: store\n${onVolume("old")}`, "leave the earlier data"],
    ["deletes a service", "services:\n  other: {image: web}\n", "Delete /shop/web?"],
  ])("%s", async ([, text, question]) => {
    const { apply, write, cluster } = await open(onVolume("old"));
    await apply();
    const before = cluster.tasks();
    write("compose.yaml", text);
    const { code, err } = await apply("", NO);
    expect([code, err]).toEqual([1, expect.stringContaining(question)]);
    expect(cluster.tasks()).toEqual(before);
    expect((await apply("", YES)).code).toBe(0);
  });
});

test("--service leaves the other services alone", async () => {
  const { apply, running } = await open(`${ON_FOLDER}  other: {image: web}\n`);
  await apply();
  expect((await apply("--service other")).out).not.toContain("Delete");
  expect(running()).toHaveLength(2);
});

describe("a service's own volume", () => {
  async function withDatabase() {
    const project = await open(ON_FOLDER);
    await project.deploy(app("/db", WITH_VOLUME));
    await project.cluster.advance(30_000);
    return project;
  }

  test.for([
    ["n\n", "in-use"],
    ["y\n", "kept"],
    ["destroy\n", undefined],
  ])(
    "is destroyed by a deletion at a terminal only if the user says so: %j",
    async ([answer, state]) => {
      const { run, volumes } = await withDatabase();
      await run("service delete /db", { answer });
      expect((await volumes())[0]?.state).toBe(state);
    },
  );

  test("is left on a lost machine only after a question", async () => {
    const { run, volumes, cluster } = await withDatabase();
    const [{ name, instance_id }] = await volumes();
    cluster.tasks()[0].agent.disconnect();
    await cluster.advance(100_000);
    const { err } = await run(`service kill /db ${instance_id} --replace`, NO);
    expect(err).toContain("with empty volumes?");
    expect((await volumes()).map((it) => it.name)).toEqual([name]);
  });
});

test("the question before deleting a project says that --volumes destroys its data", async () => {
  const { apply, run, volumes } = await open(onVolume("old"));
  await apply();
  const { err } = await run("service delete /shop --volumes", NO);
  expect(err).toContain("and permanently destroy the persistent volumes?");
  expect(await volumes()).toMatchObject([{ state: "in-use" }]);
});
