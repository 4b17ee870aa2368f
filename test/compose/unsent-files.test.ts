/** What `apply` says about the local changes that it does not send. */
import { rmSync } from "node:fs";
import { expect, test } from "vitest";
import { open } from "./recorded.ts";

const FILE = "services:\n  web: {image: web, volumes: [./conf:/conf]}\n";

async function applied(files, tracked) {
  const project = await open(FILE, files);
  project.git("init");
  project.git("add", "compose.yaml", ...tracked);
  expect((await project.apply()).code).toBe(0);
  return project;
}

test("a changed file gets a warning and a question, until sync lists it", async () => {
  const files = { "conf/a.ini": "1", "conf/passwd": "1", "conf/app.db": "1" };
  const { apply, write, stored } = await applied(files, ["conf/a.ini"]);
  expect((await apply("", { answer: "n\n" })).err).toBe("");
  for (const path of Object.keys(files)) write(path, "2");
  const { version } = await stored("web");
  const { code, err } = await apply("", { answer: "n\n" });
  expect([code, (await stored("web")).version]).toEqual([1, version]);
  expect(err).toMatch(/warning: apply does not send 2 .*\n +conf\/passwd\n +conf\/app.db \(a data/);
  const [line] = /x-rimrock: \{sync: .*/.exec(err);
  write("compose.yaml", FILE + line);
  write("conf/app.db", "1");
  const synced = await apply("", { answer: "n\n" });
  expect([synced.code, synced.err.includes("warning")]).toEqual([0, false]);
  expect(synced.err).toContain("conf/passwd");
});

test("the line for sync is valid for any name", async () => {
  const { apply, write } = await applied({ "conf/a.ini": "1" }, ["conf"]);
  write("conf/a, $b: #c", "1");
  write("compose.yaml", FILE + /x-rimrock: \{sync: .*/.exec((await apply()).err)[0]);
  const { err } = await apply();
  expect([err.includes("warning"), err]).toEqual([false, expect.stringContaining("add 1 file")]);
});

test("an entry of sync that matches nothing gets a warning", async () => {
  const sync = "x-rimrock: {sync: [conf/a.ini, conf/*.pem, compose.yaml, conf/]}";
  const { apply } = await open(FILE + sync, { "conf/a.ini": "1" });
  const { code, err } = await apply("--plan");
  expect([code, err.match(/\S+(?= matches no mounted file)/g)]).toEqual([
    0,
    ["conf/*.pem", "compose.yaml"],
  ]);
});

test("a folder's last tracked file is removed, unless the folder is missing", async () => {
  const { apply, folder } = await applied({ "conf/a.json": "1", "conf/.gitkeep": "" }, ["conf"]);
  rmSync(`${folder}/conf/a.json`);
  expect((await apply("--plan")).err).toMatch(/remove 1 file:\s+conf\/a.json/);
  rmSync(`${folder}/conf`, { recursive: true });
  expect((await apply("--plan")).err).toMatch(/missing here, 1 file:\s+conf\/a.json/);
});
