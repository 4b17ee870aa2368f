/**
 * Marathon's API as dialogues. A line that starts with `> ` is a command (see player.ts), and the
 * lines below it are what it caused. `REWRITE=1` writes those lines, to be read before a commit.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.ts";
import { Player, RESOURCES } from "./player.ts";

const COLUMNS = 120;
const folder = new URL("./transcripts/", import.meta.url);

test.each(readdirSync(folder))("transcript %s", async (file) => {
  const url = new URL(file, folder);
  const text = readFileSync(url, "utf8");
  const player = new Player(
    await startCluster({ agents: [{ hostname: "a", resources: RESOURCES }] }),
  );
  const lines: string[] = [];
  for (const line of text.split("\n").filter((each) => /^(?:[#>]|$)/.test(each))) {
    lines.push(line);
    if (line.startsWith("> ")) lines.push(...(await player.play(line.slice(2))).flatMap(wrapped));
  }
  if (process.env.REWRITE === "1") writeFileSync(url, lines.join("\n"));
  else expect(lines.join("\n")).toBe(text);
});

/** Breaks JSON between its fields. */
function wrapped(text: string): string[] {
  const parts =
    text.match(new RegExp(`.{1,${COLUMNS}}(?:,(?=["{])|$)|.+?(?:,(?=["{])|$)`, "gm")) ?? [];
  return parts.map((part, index) => (index === 0 ? part : `    ${part}`));
}
