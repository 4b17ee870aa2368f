/** What protects a Compose project's database, whatever shape it has. */
import { expect, test, vi } from "vitest";
import { SERVER_PROGRAM } from "../../worker/protocol/services/databases.ts";
import { open } from "./recorded.ts";

const said = ({ out, err }) => out + err;
const file = (services, rest = "") =>
  `services:\n${services.map((it) => `  ${it}\n`).join("")}${rest}`;
const DB = "db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}";
const TWIN = "test: {extends: db}";
const REJECTED = "are databases that write to the same directory";

test("a second server on a database's directory is rejected, also when it is started later", async () => {
  const { apply, write, run, running } = await open(file([DB, TWIN]));
  expect(await apply()).toMatchObject({ code: 1, err: expect.stringContaining(REJECTED) });
  write("compose.yaml", file([DB, "test: {extends: db, scale: 0}"]));
  expect(await apply()).toMatchObject({ code: 0 });
  expect((await run("service scale /shop/test 1")).err).toContain(REJECTED);
  expect(running()).toHaveLength(1);
});

test.each([
  [
    REJECTED,
    "{image: postgres:18, command: postgres -c fsync=off, volumes: [./pgdata:/var/lib/postgresql/data]}",
  ],
  [REJECTED, "{image: postgres:17, environment: {PGDATA: /p/pgdata}, volumes: ['.:/p']}"],
  ["also writes to the folder", "{extends: db, command: sleep 1d}"],
  ["Create", "{extends: db, environment: {PGDATA: /var/lib/postgresql/data/second}}"],
  ["Create", "{image: postgres:17, volumes: [./other:/var/lib/postgresql/data, ./dumps:/dumps]}"],
  [
    "also writes to the folder",
    "{image: pgbackrest, volumes: [./pgdata:/var/lib/postgresql/data]}",
  ],
  ["Create", "{image: web, volumes: ['.:/app']}"],
])("a plan says '%s' about a database and %s", async (text, other) => {
  const { apply } = await open(file([DB, `other: ${other}`]));
  const output = said(await apply("--plan"));
  expect(output).toContain(text);
  if (text === "Create") expect(output).not.toMatch(/destroys data/);
});

test.each([
  [REJECTED, "postgres:18", "/var/lib/postgresql/18/docker"],
  [REJECTED, "mcr.example.com/mssql/server", "/var/opt/mssql/data"],
  ["also writes to the folder", "mysql", "/chosen"],
])("a plan says '%s' about two of %s on %s", async (text, image, path) => {
  const { apply } = await open(file([`db: {image: ${image}, volumes: [./data:${path}]}`, TWIN]));
  expect(said(await apply("--plan"))).toContain(text);
});

test("a database that gets another name is not its own rival", async () => {
  const { apply, write } = await open(file([DB]));
  await apply();
  write("compose.yaml", file([DB.replace("db:", "postgres:")]));
  expect(said(await apply("--plan"))).not.toContain("destroys data");
});

test("a kept folder is offered to its database, although another service mounts its parent", async () => {
  const project = (source) =>
    file(
      [
        "app: {image: app, volumes: ['.:/app']}",
        `db: {image: postgres:17, volumes: [${source}:/var/lib/postgresql/data]}`,
      ],
      "volumes: {rows: {}}\n",
    );
  const { apply, write, run } = await open(project("./pgdata"));
  await apply();
  await run("service delete /shop -y");
  write("compose.yaml", project("rows"));
  expect(said(await apply("--plan"))).toMatch(
    /volume rename \S+ rows --from-folder project\/pgdata/,
  );
});

test("two copies of any program on one folder get a warning, once", async () => {
  const app = "app: {image: wiki, volumes: [./data:/data]}";
  const { apply, write } = await open(file([app, "cron: {extends: app, command: cron}"]));
  expect(said(await apply())).not.toContain("also writes");
  write("compose.yaml", file([app, "preview: {extends: app}"]));
  expect(said(await apply())).toContain("/shop/app also writes to the folder");
  write("compose.yaml", file([app, "preview: {extends: app, environment: {A: b}}"]));
  expect(said(await apply())).not.toContain("also writes");
});

test("two servers that an earlier release accepted keep running, and are reported", async () => {
  const server = (it) => it.replace("}", ", command: postgres}");
  const { apply, run, running } = await open(file([server(DB), TWIN]));
  const rule = vi.spyOn(SERVER_PROGRAM, "test").mockReturnValue(false);
  await apply();
  rule.mockRestore();
  for (const result of [await apply(), await run("service restart /shop/db"), await run("status")])
    expect(said(result).replace(/\s+/g, " ")).toContain(REJECTED);
  await run("service stop /shop/test");
  expect(await run("service start /shop/test")).toMatchObject({ code: 0 });
  expect(running()).toHaveLength(2);
});

const SQLITE = "SQLite format 3\0rows";

test.each([
  [true, "./db.sqlite3:/app/db.sqlite3", { "db.sqlite3": SQLITE }],
  [true, "./db.sqlite3:/app/db.sqlite3", {}],
  [true, "./orders:/app/orders", { orders: SQLITE }],
  [true, "/srv/app.db:/app/app.db", {}],
  [false, "./db.sqlite3:/app/db.sqlite3:ro", { "db.sqlite3": SQLITE }],
  [false, "./db.sqlite3:/app/db.sqlite3, ./app:/app", { "db.sqlite3": SQLITE }],
  [false, "./zone.db:/app/zone.db", { "zone.db": "$ORIGIN example.com." }],
  [false, "./cache.db:/app/cache.db", { "cache.db/one": "1" }],
])("a warning about a lost journal is %s for %s with %j", async (warns, mounts, files) => {
  const { apply } = await open(file([`app: {image: app, volumes: [${mounts}]}`]), files);
  const advice = /mounted as a single file.*such as \S+database:\/app\/database,/;
  expect(advice.test((await apply("--plan")).err)).toBe(warns);
});

const withVolumes = (external) =>
  file(
    ["db: {image: box, volumes: [rows:/data, cache:/cache]}"],
    `volumes: {cache: {}, rows: {name: precious, external: ${external}}}\n`,
  );

test("only 'volume delete' destroys an external volume", async () => {
  const { apply, write, run, volumes, launched } = await open(withVolumes(false));
  await apply();
  write("compose.yaml", withVolumes(true));
  await apply();
  // An earlier version has no mark, as has the definition from an older client.
  expect(await run("service rollback /shop/db")).toMatchObject({ code: 0 });
  expect(launched).toHaveLength(1);
  const { out } = await run("service delete /shop --volumes -y");
  expect(out).toContain("Destroys 1 shared volume (cache). Keeps 1 external volume (rows).");
  await run("service delete /shop --volumes -y");
  const [kept, ...others] = await volumes();
  expect([kept, others]).toMatchObject([{ path: "rows", external: true }, []]);
  expect(await apply()).toMatchObject({ code: 0 });
  await run("service delete /shop -y");
  expect(await run(`volume delete ${kept.name} -y`)).toMatchObject({ code: 0 });
  expect(await volumes()).toMatchObject([{ path: "cache" }]);
});

test("a volume that is no longer external is destroyed with its project", async () => {
  const { apply, write, run, volumes } = await open(withVolumes(false));
  for (const external of [false, true, false]) {
    write("compose.yaml", withVolumes(external));
    await apply();
  }
  await run("service delete /shop --volumes -y");
  expect(await volumes()).toEqual([]);
});

test.each([
  ["./data/app:/data", /\/data will show .\/data\/app instead of .\/data\. /],
  [
    "./data:/data, rows:/data/rows",
    /\/data\/rows will show the shared volume 'rows' instead of .\/data\/rows\. /,
  ],
  ["./data:/data, ./data/app:/data/app", undefined],
])("a mount that shows another folder after %s gets a warning", async (mounts, warning) => {
  const app = (list) => file([`app: {image: app, volumes: [${list}]}`], "volumes: {rows: {}}\n");
  const { apply, write } = await open(app("./data:/data"));
  await apply();
  write("compose.yaml", app(mounts));
  const { out } = await apply("--plan");
  if (warning) expect(out).toMatch(warning);
  else expect(out).not.toContain("will show");
});

test("a plan uses the keys of the Compose file", async () => {
  const app = (mount, mode) =>
    file([`app: {image: app, environment: {MODE: ${mode}}, volumes: [${mount}]}`]);
  const { apply, write } = await open(app("./data:/data", "a"), { "data/x": "1", "rows/x": "1" });
  await apply();
  write("compose.yaml", app("./rows:/data", "b"));
  const { out } = await apply("--plan");
  expect(out).toContain('volumes: "./data:/data" → "./rows:/data"');
  expect(out).toContain('environment.MODE: "a" → "b"');
  expect(out).not.toMatch(/labels\.|container\.|rimrock-project/);
});

test("a renamed project that publishes a port is told how to take its data along", async () => {
  const named = (name) =>
    `name: ${name}\n${file(["db: {image: box, ports: ['8080:80'], volumes: [./data:/data]}"])}`;
  const { apply, write, run } = await open(named("old"));
  await apply();
  write("compose.yaml", named("shop"));
  for (const flags of ["--plan", ""]) {
    const { code, err } = await apply(flags);
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(/volume rename .*service delete \/old --keep-volumes.*cannot publish/s),
    ]);
  }
  await run("service delete /old --keep-volumes -y");
  expect(said(await apply("--plan"))).toContain("volume rename");
});
