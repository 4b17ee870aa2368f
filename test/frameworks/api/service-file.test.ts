import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readDefinitions } from "../../../agent/cli/toolkit/definition-file.ts";

const folder = mkdtempSync(join(tmpdir(), "service file "));
afterAll(() => rmSync(folder, { recursive: true }));

const WEB = { id: "web", cmd: "échó" };
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

async function read(name: string, content: string | Uint8Array): Promise<unknown> {
  writeFileSync(join(folder, name), content);
  const keyboard = { bytes: () => expect.unreachable() };
  return JSON.parse(await readDefinitions({ keyboard }, [join(folder, name)]));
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
  ["empty.json", "", "holds no definition"],
  ["comma.json", '{\n"id": "web",\n}', "in line 3"],
  ["latin.json", Buffer.from(JSON.stringify(WEB), "latin1"), "line 1 is not in UTF-8"],
  ["twice.yaml", "id: a\nid: b\n", "unique at line 2"],
  ["tag.yaml", "id: !Ref name\n", "!Ref"],
  ["loop.yaml", "&a { id: *a }\n", "contains itself"],
  ["prose.txt", "hello", "an object"],
  ["unset.ts", "export default { instances: Number(undefined) };", "instances is NaN"],
  ["named.ts", "export const web = {};", "no default export"],
  ["broken.ts", "\nexport default {", "broken.ts:2:"],
])("the file %s is refused with its cause", async (name, content, cause) => {
  await expect(read(name, content)).rejects.toThrow(cause);
});
