import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readDefinitions } from "../../../agent/cli/toolkit/definitions/definition-file.ts";

const folder = mkdtempSync(join(tmpdir(), "service file "));
afterAll(() => rmSync(folder, { recursive: true }));

const WEB = { id: "web", cmd: "échó" };
const levels = Array.from({ length: 40 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}]`);
const DOUBLING = ["a0: &a0 [x]", ...levels].join("\n");
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

async function read(name: string, content: string | Uint8Array): Promise<unknown> {
  writeFileSync(join(folder, name), content);
  const keyboard = { bytes: () => expect.unreachable() };
  const terminal = { colour: false, out: expect.unreachable, err: expect.unreachable };
  return JSON.parse(await readDefinitions({ keyboard, terminal }, [join(folder, name)]));
}

test.each([
  ["bom.json", `\ufeff${JSON.stringify(WEB)}\r\n`],
  ["WIDE.JSON", utf16(JSON.stringify(WEB))],
  ["big-endian.yml", utf16("id: web\r\ncmd: échó\r\n").swap16()],
  ["merged", "---\n<<: { id: web }\ncmd: échó\n---\n"],
  [
    "wide.ts",
    utf16(
      'import { AppFile } from "rimrock/sdk";\nconst web: AppFile = { id: "web", cmd: "échó" };\nexport default web;',
    ),
  ],
])("the file %s is read", async (name, content) => {
  expect(await read(name, content)).toEqual(WEB);
});

test.each([
  ["empty.json", "", "contains no definition"],
  ["comma.json", '{\n"id": "web",\n}', "on line 3"],
  ["latin.json", Buffer.from(JSON.stringify(WEB), "latin1"), "line 1 is not valid UTF-8"],
  ["twice.yaml", "id: a\nid: b\n", "unique at line 2"],
  ["twice.json", '{\n"mem": 1,\n"m\\u0065m": 2}', 'line 3 repeats the key "mem" of line 2'],
  ["nested.json", '[{"env": {"A": "{", "A": ""}}]', 'repeats the key "A"'],
  ["expands.yaml", DOUBLING, "once its aliases are expanded"],
  ["tag.yaml", "id: !Ref name\n", "!Ref"],
  ["loop.yaml", "&a { id: *a }\n", "circular reference"],
  ["prose.txt", "hello", "an object"],
  ["unset.ts", "export default { instances: Number(undefined) };", "instances is NaN"],
  ["named.ts", "export const web = {};", "no default export"],
  ["broken.ts", "\nexport default {", "broken.ts:2:"],
])("the file %s is refused with its cause", async (name, content, cause) => {
  await expect(read(name, content)).rejects.toThrow(cause);
});

test("a key may recur in other objects and inside text", async () => {
  const apps = [{ id: "a", cmd: '"id": \\', env: { id: "id" }, mem: 1 }, { id: "b" }];
  expect(await read("apps.json", JSON.stringify(apps))).toEqual(apps);
});

test("an anchor may be used any number of times", async () => {
  const apps = Array.from({ length: 150 }, (_, n) => `- {id: a${n}, env: *env}`);
  const all = await read("many.yaml", ["- {id: a, env: &env {A: b}}", ...apps].join("\n"));
  expect(all).toMatchObject(Array(151).fill({ env: { A: "b" } }));
});

test("variables, labels and arguments keep their spelling in YAML", async () => {
  const file =
    "mem: 64\nargs: [sleep, 05]\nenv: {V: 1.10, N: null, S: {secret: s}}\nlabels: {A: True}";
  expect(await read("text.yaml", file)).toEqual({
    mem: 64,
    args: ["sleep", "05"],
    env: { V: "1.10", N: null, S: { secret: "s" } },
    labels: { A: "True" },
  });
});
