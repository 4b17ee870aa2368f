/** `rimrock init` and `rimrock apply`. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Ajv } from "ajv";
import { expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { openShell } from "./shell.ts";

const WEB = "name: web\ncommand: serve\ninstances: 1\nrimrock: {proofSeconds: 0}\n";
const NIGHT = 'name: night\ncommand: backup\nschedule: "@daily"\n';

/** In a directory of its own, which is the current one. */
async function open(files: Record<string, string> = {}) {
  const { cluster, operator, start } = await openShell();
  const [before, directory] = [process.cwd(), mkdtempSync(join(tmpdir(), "rimrock-apply-"))];
  process.chdir(directory);
  onTestFinished(() => {
    process.chdir(before);
    rmSync(directory, { recursive: true });
  });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
  const stored = async () => [
    ...(await cluster.until(operator.services.list())).services.map(({ id }) => id),
    ...(await cluster.until(operator.jobs.list())).jobs.map(({ name }) => name),
  ];
  return { cluster, operator, stored, rimrock: (line: string) => start(line).end() };
}

test.for([
  ["init", "web.yaml", "apply -f"],
  ["init 007", "007.yaml", "apply -f"],
  ["init job backup.yaml", "backup.yaml", "apply -f"],
  ["init run", "task.yaml", "runs submit"],
])(
  "the file of '%s' fits its schema and is accepted, also with its comments enabled",
  async ([line, file, command]) => {
    const { cluster, operator, rimrock } = await open();
    await cluster.until(operator.secrets.set("db-password", { value: Buffer.from("x") }));
    expect((await rimrock(line)).out).toContain(`rimrock ${command} ${file}`);
    const text = readFileSync(file, "utf8");
    const [, schema] = /\$schema=(.*)/.exec(text);
    const isValid = new Ajv({ strict: false }).compile(JSON.parse(readFileSync(schema, "utf8")));
    const enabled = text.replace(/# (?=image:|volumes:|PASSWORD:| {2}-)/g, "");
    expect(parse(enabled)).toMatchObject({ image: expect.any(String) });
    for (const variant of [text, enabled]) {
      writeFileSync(file, variant);
      expect(isValid(parse(variant)), JSON.stringify(isValid.errors)).toBe(true);
      expect(await rimrock(`${command} ${file} --dry-run`)).toMatchObject({ code: 0, err: "" });
    }
  },
);

test("init overwrites no file without --force, and writes none for a bad name", async () => {
  const { rimrock } = await open({ "web.yaml": "mine" });
  expect(await rimrock("init")).toMatchObject({ code: 1, err: expect.stringContaining("--force") });
  for (const line of ["init ../up", "init job Big", "init service a b"])
    expect((await rimrock(line)).code).toBe(2);
  expect([readdirSync("."), readFileSync("web.yaml", "utf8")]).toEqual([["web.yaml"], "mine"]);
  expect((await rimrock("init --force")).code).toBe(0);
  expect(readFileSync("web.yaml", "utf8")).toContain("name: web");
});

test("apply reads the definitions of a directory, runs none of its code, and can be repeated", async () => {
  const { rimrock, stored } = await open({
    "site/all.yml": `${WEB}---\n${NIGHT}`,
    "site/db.json": '{"id": "db", "cmd": "db", "instances": 0}',
    "site/app.js": "throw new Error('not a definition')",
    "site/package.json": '{"name": "site", "description": "not a job"}',
    "site/.hidden.yaml": "[",
    "site/old/web.yaml": "[",
  });
  const planned = JSON.parse((await rimrock("apply -f site --dry-run --json")).out);
  expect(planned).toMatchObject({
    jobs: { jobs: [{ name: "night", action: "create" }] },
    services: { plan: { services: [{ action: "create" }, { action: "create" }] } },
  });
  expect(await stored()).toEqual([]);
  const { code, out } = await rimrock("apply -f site -f site/db.json");
  expect([code, out.match(/night/g), await stored()]).toEqual([
    0,
    ["night"],
    ["/db", "/web", "night"],
  ]);
  const again = JSON.parse((await rimrock("apply site --json")).out);
  const all = [...again.jobs.jobs, ...again.services.plan.services];
  expect(all.map(({ action }) => action)).toEqual(["none", "none", "none"]);
});

test.for([
  ["name: b\nkind: service\ncommand: b\nmem: lots", "b.yaml: mem: must be a number of MiB"],
  ["name: b\nkind: service\ncommand: b\ncpus: 999", "/b"],
  ["name: b\ncommand: b\nschedule: never", "job 'b'"],
  ["name: b\ncommand: b", `b.yaml: 'b' could be a service or a job; add "kind: service"`],
  ["name: b\nkind: run\ncommand: b", "use: rimrock runs submit b.yaml"],
  ["# nothing", "b.yaml contains no definition"],
  ["services:\n  api:\n    image: a", "b.yaml: This is a Docker Compose file"],
  [
    "apiVersion: batch/v1\nkind: CronJob",
    "kind CronJob), which Rimrock cannot read. Run 'rimrock init job'",
  ],
  ['job "docs" {\n  type = "service"\n}', "b.yaml: This is a Nomad job"],
  ['{"Job": {"ID": "docs"}}', "b.yaml: This is a Nomad job"],
])("apply changes nothing if one file has %j", async ([text, message]) => {
  const { rimrock, stored } = await open({ "a.yaml": `${NIGHT}---\n${WEB}`, "b.yaml": text });
  const { code, err } = await rimrock("apply -f .");
  expect([code, err, await stored()]).toEqual([1, expect.stringContaining(message), []]);
});

test("apply names a path that has nothing to read", async () => {
  const { rimrock } = await open({ "site/app.js": "" });
  expect((await rimrock("apply -f site")).err).toContain("site contains no .yaml");
  expect((await rimrock("apply -f gone.yaml")).err).toContain("gone.yaml cannot be read");
  expect((await rimrock("apply")).code).toBe(2);
});
