import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { LOADERS, loadCommands } from "../../../agent/cli/load-commands.ts";

const startingWith = (noun: string) => commands.filter(({ name }) => name.split(" ")[0] === noun);

test("a command loads all commands with its first word, and no others", async () => {
  for (const noun of LOADERS.keys()) {
    const own = startingWith(noun);
    expect(own, noun).not.toEqual([]);
    for (const { name } of own) expect(await loadCommands(name.split(" ")), name).toEqual(own);
  }
});

test.each([
  ["service deploy web.json", "service"],
  ["--json service list", "service"],
  ["--master task run -- list", "run"],
])("the line '%s' loads only '%s'", async (line, noun) => {
  expect(await loadCommands(line.split(" "))).toEqual(startingWith(noun));
});

test.each([
  "service",
  "service rm web",
  "svc ls",
  "help service deploy",
  "run list",
  "describe web",
  "constructor",
])("the line '%s' loads every command", async (line) => {
  expect(await loadCommands(line.split(" "))).toBe(commands);
});
