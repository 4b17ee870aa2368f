import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { loadCommands } from "../../../agent/cli/load-commands.ts";

test("a service command loads only its kind", async () => {
  const own = commands.filter(({ name }) => name.startsWith("service "));
  expect(await loadCommands(["service", "deploy", "web.json"])).toEqual(own);
});

test.each(["service", "service rm web", "svc ls", "help service deploy", "--json service list"])(
  "the line '%s' loads every command",
  async (line) => {
    expect(await loadCommands(line.split(" "))).toBe(commands);
  },
);
