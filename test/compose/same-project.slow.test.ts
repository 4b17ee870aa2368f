/** Which data and image a Compose file gets from another folder, under other names, or later. */
import { cpSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, test } from "vitest";
import { volumeNameOf } from "../../agent/compose/project-tree.ts";
import { sample } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { open, web } from "./in-memory.ts";

const compose = requirement("compose");
const sourcesOf = ({ container }) => container.volumes.map((it) => it.shared?.name ?? it.hostPath);
const DATA = volumeNameOf("./data");

/** Returns the path of the copy's Compose file. */
function clone({ folder }, path) {
  cpSync(folder, join(dirname(folder), path), { recursive: true });
  return join(dirname(folder), path, "compose.yaml");
}

/** As releases up to format 13 stored it: without labels for its volumes. */
async function deployEarlier({ deploy, cluster }, volumes, more = {}) {
  const app = { id: "web", image: "web", dockerDefaults: true, volumes, ...more };
  expect((await deploy({ id: "/shop", apps: [app] })).code).toBe(0);
  await cluster.advance(30_000);
}

describe.skipIf(compose.missing)(compose.title("the same commit"), () => {
  test("mounts the same data from a clone, a link, another home and with CRLF", async () => {
    const project = await open(web(""), {
      "conf/a": "1",
      "sub/more.yaml": 'services: {db: {image: db, volumes: [./own:/a, "$PWD/top:/b"]}}',
    });
    const { apply, write, run, folder, stored, launched } = project;
    const mounts = `["${folder}/data:/a", ./data:/b, "$PWD/logs:/c", ~/x:/d, ./conf:/e:ro]`;
    const file = `name: shop\ninclude: [sub/more.yaml]\n${web(`volumes: ${mounts}`)}`;
    write("compose.yaml", file);
    await apply("", { PWD: folder });
    const first = [await stored("web"), await stored("db")];
    expect(first.map(sourcesOf)).toEqual([
      [`${folder}/data`, `${dirname(folder)}/x`, DATA, volumeNameOf("./logs"), "./mounts/0-e"],
      [volumeNameOf("./sub/own"), volumeNameOf("./top")],
    ]);
    write("compose.yaml", file.replaceAll("\n", "\r\n"));
    const copy = clone(project, "deep/other");
    symlinkSync(folder, `${folder}-link`);
    for (const path of [copy, dirname(copy), `${folder}-link/compose.yaml`]) {
      const { code, err } = await run(`apply -f ${path}`, { PWD: "/", HOME: dirname(copy) });
      expect([code, await stored("web"), await stored("db")], err).toEqual([0, ...first]);
    }
    expect(launched).toHaveLength(2);
  });

  test("keeps the volume that an earlier release gave an absolute path, from any folder", async () => {
    const project = await open(web(""));
    const { write, run, folder, stored } = project;
    write("compose.yaml", `name: shop\n${web(`volumes: ["${folder}/data:/data"]`)}`);
    await deployEarlier(project, [{ shared: DATA, path: "/data" }]);
    const copy = clone(project, "other");
    for (const isDeleted of [false, false, true]) {
      if (isDeleted) await run("service delete /shop");
      expect((await run(`apply -f ${copy}`)).err).toContain("write it as ./data");
      expect(sourcesOf(await stored("web"))).toEqual([DATA]);
    }
  });

  test("leaves its volume if a relative path is changed to an absolute one", async () => {
    const { apply, write, folder, stored } = await open(web("volumes: [./data:/data]"));
    await apply();
    write("compose.yaml", web(`volumes: ["${folder}/data:/data"]`));
    expect((await apply()).out).toContain("will no longer be mounted");
    expect(sourcesOf(await stored("web"))).toEqual([`${folder}/data`]);
  });
});

describe.skipIf(compose.missing)(compose.title("a volume's name"), () => {
  const file = (key, settings = "") =>
    web(`volumes: [${key}:/data]`, `volumes: {${key}: {${settings}}}`);
  const sourcesAfter = async ({ write, apply, stored }, ...files) => {
    const found = [];
    for (const text of files) {
      write("compose.yaml", text);
      const { code, err } = await apply();
      expect(code, err).toBe(0);
      found.push(...sourcesOf(await stored("web")));
    }
    return found;
  };

  test("decides over its key, also after the key got an empty volume", async () => {
    const files = [
      file("data"),
      file("pg"),
      file("pg", "name: shop_data"),
      file("xx", "name: shop_pg, external: true"),
    ];
    expect(await sourcesAfter(await open(""), ...files)).toEqual(["data", "pg", "data", "pg"]);
  });

  test("of its own follows a renamed key, and another name is another volume", async () => {
    const files = [
      file("aa", "name: one"),
      file("bb", "name: one"),
      file("aa", "name: two"),
      file("cc", "name: one"),
    ];
    expect(await sourcesAfter(await open(""), ...files)).toEqual(["aa", "aa", "two", "aa"]);
  });

  test("does not take a project away from the volume that an earlier release gave it", async () => {
    const project = await open(file("pg", "name: shop_data"));
    for (const shared of ["data", "pg"]) await deployEarlier(project, [{ shared, path: "/data" }]);
    expect((await project.apply()).err).toMatch(/stays in use.*rimrock volume rename \w+\/data pg/);
    const files = [file("pg", "name: shop_data"), file("new", "name: shop_data")];
    expect(await sourcesAfter(project, ...files)).toEqual(["pg", "pg"]);
  });

  test("must exist if it is external, and cannot be one that another project mounts", async () => {
    const { apply, write, volumes } = await open(file("data", "external: true"));
    expect(await apply()).toMatchObject({
      code: 1,
      err: expect.stringContaining("no volume is named data"),
    });
    write("compose.yaml", file("data", "name: orders"));
    await apply();
    const { code, err } = await apply("--yes", { COMPOSE_PROJECT_NAME: "preview" });
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(/mounted by \/shop\/web.*--group \/preview/),
    ]);
    expect(await volumes()).toMatchObject([{ service: "/shop", state: "in-use" }]);
  });
});

describe.skipIf(compose.missing)(compose.title("a plan that leaves data behind"), () => {
  const FILE = web("volumes: [data:/data]", "volumes: {data: }");

  test.for(
    sample(2, [
      ["a renamed volume", FILE.replace(/data(?=:)/g, "rows"), /rename \w+\/data rows/],
      ["another kind of mount", web("volumes: [./data:/data]"), /rename .* --to-folder data/],
      [
        "a renamed project",
        `name: store\n${FILE}`,
        /'name: shop'.*\n.*rename \w+\/data data --group \/store/,
      ],
    ]),
  )("asks at a terminal about %s", async ([_, text, command]) => {
    const { apply, write, start, folder, launched, cluster } = await open(FILE);
    await apply();
    write("compose.yaml", text);
    const environment = {
      PATH: process.env.PATH,
      HOME: folder,
      DOCKER_HOST: `unix://${folder}/none`,
    };
    const answer = (typed) =>
      start(`apply -f ${folder}/compose.yaml`, { answer: typed, environment }).end();
    const { code, err } = await answer("n\n");
    await cluster.advance(30_000);
    expect([code, launched.length, err]).toEqual([1, 1, expect.stringMatching(command)]);
    expect((await answer("y\n")).code).toBe(0);
  });

  test("is not seen in an unrelated project with the same service and volume", async () => {
    const { apply, write } = await open(FILE);
    await apply();
    write("compose.yaml", `name: blog\n${FILE.replace("image: web", "image: blog")}`);
    expect((await apply()).err).not.toContain("volume rename");
  });

  test("finds the folder of a deleted project whose file has moved", async () => {
    const { apply, write, run, folder } = await open(web("volumes: [./data:/data]"));
    await apply();
    await run("service delete /shop");
    write("ops/compose.yaml", web("volumes: [../data:/data]"));
    const { err } = await run(`apply -f ${folder}/ops --plan`);
    expect(err).toContain(`/${DATA} ${volumeNameOf("./../data")} --group /ops`);
  });
});

describe.skipIf(compose.missing)(compose.title("a volume's last image"), () => {
  const digestOf = ({ container }) => container.docker.image.replace(/.*@/, "");

  test.for(sample(1, ["data:/data", "./data:/data", "/data"]))(
    "runs again on %s until it is pulled",
    async (mount) => {
      const { apply, run, push, stored } = await open(
        web(`volumes: [${mount}]`, "volumes: {data: }"),
      );
      const first = push("web", { Env: ["V=1"] });
      await apply();
      const second = push("web", { Env: ["V=2"] });
      for (const [flags, digest] of [
        ["", first],
        ["--pull", second],
        ["", second],
      ]) {
        await run("service delete /shop");
        await apply(flags);
        expect(digestOf(await stored("web"))).toBe(digest);
      }
    },
  );

  const file = web("volumes: [data:/data]", "volumes: {data: }");
  test.for(
    sample(2, [
      ["a renamed project", `name: store\n${file}`, "/store/web", false],
      ["a project that was deleted and renamed", `name: store\n${file}`, "/store/web", true],
      [
        "a service that is renamed with its volume",
        file.replace("web:", "db:").replace(/data(?=:)/g, "rows"),
        "/shop/db",
        false,
      ],
    ]),
  )("goes to %s, which may take the volume over later", async ([_, text, id, isDeleted]) => {
    const { apply, run, push, write, services } = await open(file);
    const first = push("web", { Env: ["V=1"] });
    await apply();
    const second = push("web", { Env: ["V=2"] });
    if (isDeleted) await run("service delete /shop");
    write("compose.yaml", text);
    expect((await apply("--plan --pull")).err).not.toContain("last used");
    for (const flags of ["--plan", ""])
      expect((await apply(flags)).err).toMatch(/last used the data.*--pull/);
    await apply();
    expect(digestOf(await services.definition(id))).toBe(first);
    await apply("--pull");
    expect(digestOf(await services.definition(id))).toBe(second);
  });

  test("is in the plan of a similar project, which can do without it", async () => {
    const { apply, push, write, services, registry } = await open(file);
    const first = push("web", { Env: ["V=1"] });
    await apply();
    const second = push("web", { Env: ["V=2"] });
    write("compose.yaml", `name: preview\n${file}`);
    expect((await apply("--plan --json")).out).not.toContain(second);
    registry.intercept = ({ url }, response) =>
      url.includes(first) && Boolean(response.writeHead(404).end());
    expect((await apply()).err).toContain("would run a newer image");
    expect(digestOf(await services.definition("/preview/web"))).toBe(second);
  });

  test("stays at later applies, although another service has a newer one", async () => {
    const services = "services: {cron: {image: web}, db: {image: web, volumes: [data:/data]}}";
    const { apply, run, push, stored } = await open(`${services}\nvolumes: {data: }`);
    const first = push("web", { Env: ["V=1"] });
    await apply();
    const second = push("web", { Env: ["V=2"] });
    await run("service delete /shop");
    await apply();
    await apply();
    expect([digestOf(await stored("db")), digestOf(await stored("cron"))]).toEqual([first, second]);
  });

  test("goes to a renamed service, and a registry without it is an error", async () => {
    const { apply, run, push, stored, write, registry } = await open(file);
    const first = push("web", { Env: ["V=1"] });
    await apply();
    push("web", { Env: ["V=2"] });
    write("compose.yaml", file.replace("web:", "db:"));
    await apply();
    expect(digestOf(await stored("db"))).toBe(first);
    await run("service delete /shop");
    registry.intercept = ({ url }, response) =>
      url.includes(first) && Boolean(response.writeHead(404).end());
    expect(await apply()).toMatchObject({
      code: 1,
      err: expect.stringMatching(/last used by.*--pull/),
    });
  });
});

test.skipIf(compose.missing)(
  compose.title("a rollback to a former folder is no first start"),
  async () => {
    const files = { "data/rows": "1" };
    const { apply, write, run, cluster } = await open(web("volumes: [./data:/data]"), files);
    await apply();
    write("compose.yaml", web("volumes: [rows:/data]", "volumes: {rows: }"));
    await apply();
    await run("service rollback /shop/web");
    const mounts = cluster.tasks().flatMap(({ info }) => info.rimrock_terms.shared_volumes);
    expect(mounts).toMatchObject([{ path: "/data", is_seeded: true }]);
  },
);
