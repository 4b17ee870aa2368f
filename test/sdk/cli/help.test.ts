import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { flagLines } from "../../../agent/cli/toolkit/command-line/help.ts";
import {
  firstWord,
  HELP_GROUPS,
  MESOS_GROUP,
  NOUN_MEANINGS,
} from "../../../agent/cli/toolkit/command-line/help-groups.ts";
import { parseCommandLine } from "../../../agent/cli/toolkit/command-line/parse.ts";
import { FakeCli } from "./fake-cli.ts";

const names = commands.map(({ name }) => name);
const nouns = [...new Set(names.map(firstWord))];

async function printed(...argv: string[]): Promise<string> {
  const cli = new FakeCli();
  expect(await cli.run(...argv), cli.err).toBe(0);
  return cli.out;
}

const tooWide = (lines: readonly string[]) => lines.filter((line) => line.length > 100);

test("the overview fits one screen, however it is asked for", async () => {
  const text = await printed("help");
  const lines = text.trimEnd().split("\n");
  expect(lines.length).toBeLessThanOrEqual(30);
  expect(tooWide(lines)).toEqual([]);
  expect(await printed()).toBe(text);
  expect(await printed("--help")).toBe(text);
});

test("the overview has none of Mesos' words", async () => {
  expect(await printed("help")).not.toMatch(/\b(role|claim|principal|due|marathon|framework)/i);
});

test("the overview lists every noun but Mesos' own, and each noun's help its commands", async () => {
  const [, groups = ""] = (await printed("help")).split("by purpose:");
  const listed = groups.split("\n\n")[0]?.split(/[\s,]+/);
  for (const noun of nouns) {
    expect(listed.includes(noun), noun).toBe(!HELP_GROUPS[MESOS_GROUP].includes(noun));
    const text = await printed("help", noun);
    expect(await printed(noun, "--help")).toBe(text);
    for (const name of names.filter((it) => firstWord(it) === noun))
      expect(text).toContain(` ${name} `);
  }
});

test("each noun is in one group, and is explained unless it is a command itself", () => {
  const grouped = Object.values(HELP_GROUPS).flat();
  expect(grouped.sort()).toEqual(nouns.toSorted());
  const unexplained = nouns.filter((noun) => !names.includes(noun) && !NOUN_MEANINGS[noun]);
  expect(unexplained).toEqual([]);
});

test("--all lists every command, and long lines wrap", async () => {
  const text = await printed("help", "--all");
  for (const name of names) expect(text).toContain(`\n  ${name}  `);
  expect(tooWide(text.split("\n"))).toEqual([]);
  expect(tooWide(commands.flatMap(({ flags }) => flagLines(flags)))).toEqual([]);
});

const dryRuns = commands.flatMap(({ name, flags }) =>
  ["plan", "dry-run", "check"].filter((flag) => flag in flags).map((flag) => [name, flag] as const),
);

test.each(dryRuns)("%s takes, shows and completes --plan and --dry-run", async (name, flag) => {
  const words = name.split(" ");
  for (const spelling of ["--plan", "--dry-run"]) {
    expect(parseCommandLine([...words, spelling], commands, {})).toMatchObject({
      value: { values: { [flag]: true } },
    });
    expect(await printed("help", ...words)).toMatch(new RegExp(`\n  (--\\S+ )*${spelling}\\b`));
    const completed = await printed("completion", "--candidates", "--", ...words, "--");
    expect(completed.split("\n")).toContain(spelling);
  }
});
