/** The agent's files as editors, spreadsheets and Windows save them. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import { readCommandLine } from "../../../agent/options/config.ts";
import { readTextFile } from "../../../agent/options/text-files.ts";
import { cleanUp, temporaryDirectory } from "./agent-process.ts";

let path: string;
beforeEach(() => {
  path = join(temporaryDirectory(), "file");
});
afterAll(() => cleanUp());

/** The configuration, or the first mistake without the file's path. */
function read(args: readonly string[], content: string | Buffer, env = {}) {
  writeFileSync(path, content);
  const all = ["--master", "http://127.0.0.1:5050", ...args];
  const line = readCommandLine({ args: all, env, readFile: readTextFile });
  if (!line.ok) return line.error[0]?.replace(path, "FILE");
  return line.value.type === "RUN" ? line.value.config : undefined;
}
const config = (content: string | Buffer) => read(["--config", path], content);
const attributes = (content: string | Buffer) => read(["--attributes", `file://${path}`], content);

const bigEndian = (text: string): Buffer => Buffer.from(text, "utf16le").swap16();
const forms: readonly (readonly [string, (text: string) => string | Buffer])[] = [
  ["with a byte-order mark", (text) => `\ufeff${text}`],
  ["in UTF-16", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ["in UTF-16 without its mark", (text) => Buffer.from(text, "utf16le")],
  ["in UTF-16, the high byte first", (text) => bigEndian(`\ufeff${text}`)],
  ["the high byte first, without its mark", (text) => bigEndian(text)],
  ["with Windows' ends of lines", (text) => text.replaceAll("\n", "\r\n")],
];

const rack = { name: "rack", type: "TEXT", text: { value: "r1" } };
const place = { name: "place", type: "TEXT", text: { value: "München" } };
const ports = { name: "ports", type: "RANGES", ranges: { range: [{ begin: 1n, end: 2n }] } };

test.each(forms)("a file of options is read %s", (_form, save) => {
  const text = '{\n  "hostname": "rack1-07",\n  "attributes": "rack:r1;place:München"\n}\n';
  expect(config(save(text))).toMatchObject({ hostname: "rack1-07", attributes: [rack, place] });
});

test.each(forms)("a file of attributes is read %s, each on its line", (_form, save) => {
  const text = "rack:r1\nplace:München;\nports:[\n1-2]\n\n";
  expect(attributes(save(text))).toMatchObject({ attributes: [rack, place, ports] });
});

describe("ambiguous input is reported", () => {
  test("a file in a code page, with the line", () => {
    const why = "'place:M\ufffdnchen', is not valid UTF-8; save the file as UTF-8";
    expect(attributes(Buffer.from("rack:r1\nplace:München", "latin1"))).toBe(
      `--attributes file://FILE: line 2, ${why}`,
    );
    const text = '{"hostname": "München"}';
    expect(config(Buffer.from(text, "latin1"))).toMatch(
      /^--config FILE: line 1, .* not valid UTF-8/,
    );
  });

  test.each([
    ['{"port": 6000,\n}', /^--config FILE: invalid JSON on line 2: expected a key/],
    ['{"hostname": true}', /^hostname in FILE is true, but must be a string/],
    [
      '{"attributes": {"rack": "r1"}}',
      /^attributes in FILE must not be JSON; use the form rack:r1/,
    ],
  ])("%s", (text, mistake) => {
    expect(config(text)).toMatch(mistake);
  });
});

test("null means unset, numbers become strings, and surrounding spaces are trimmed", () => {
  const named = config('{"hostname": null, "domain": null, "port": 6000, "gc_delay": " 2weeks "}');
  expect(named).toEqual({
    ...Object(config('{"port": "6000", "gc_delay": "2weeks"}')),
  });
  expect(config('{"hostname": 107}')).toMatchObject({ hostname: "107" });
});

test("a variable from a Windows file has no carriage return", () => {
  const env = { RIMROCK_AGENT_HOSTNAME: "rack1-07\r" };
  expect(read([], "", env)).toMatchObject({ hostname: "rack1-07" });
});

test("a comment in a code page does not spoil certificates", () => {
  const pem = "# Certificación\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
  expect(read(["--ca", path], Buffer.from(pem, "latin1"))).toMatchObject({
    certificates: expect.stringContaining("AAAA"),
  });
});
