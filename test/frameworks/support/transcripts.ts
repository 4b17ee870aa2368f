/**
 * An API as dialogues. A line that starts with `> ` is a command for the player, and the lines
 * below it are what it caused. `REWRITE=1` writes those lines, to be read before a commit.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";

const COLUMNS = 120;

/** `METHOD PATH [BODY] [| FIELD… ] [> NAME]` */
export const REQUEST = /^([A-Z]+) (\S+)(?: (?![|>])(.*?))?(?: \| (.*?))?(?: > (\w+))?$/;

export function testTranscripts(
  folder: URL,
  startPlayer: () => Promise<{ play(line: string): Promise<string[]> }>,
): void {
  test.each(readdirSync(folder))("transcript %s", async (file) => {
    const url = new URL(file, folder);
    const text = readFileSync(url, "utf8");
    const player = await startPlayer();
    const lines: string[] = [];
    for (const line of text.split("\n").filter((each) => /^(?:[#>]|$)/.test(each))) {
      lines.push(line);
      if (line.startsWith("> ")) lines.push(...(await player.play(line.slice(2))).flatMap(wrapped));
    }
    if (process.env.REWRITE === "1") writeFileSync(url, lines.join("\n"));
    else expect(lines.join("\n")).toBe(text);
  });
}

export function select(value: unknown, fields: string): unknown {
  if (Array.isArray(value)) return value.map((item) => select(item, fields));
  if (!isObject(value)) return undefined;
  if (!fields.includes(",")) return value[fields];
  return Object.fromEntries(fields.split(",").map((field) => [field, value[field]]));
}

/** Breaks JSON between its fields. */
function wrapped(text: string): string[] {
  const parts =
    text.match(new RegExp(`.{1,${COLUMNS}}(?:,(?=["{])|$)|.+?(?:,(?=["{])|$)`, "gm")) ?? [];
  return parts.map((part, index) => (index === 0 ? part : `    ${part}`));
}
